"""The campaign `quorate simulate --disks`: the seeds of `--crossed`, on slow, stalled and failing state disks."""
