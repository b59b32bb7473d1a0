"""The campaign `python -m tests.campaigns --disks`: the seeds of `--crossed`, on slow, stalled and failing state disks."""
