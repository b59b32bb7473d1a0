"""The proof for the console: computed by a process of its own (`worker`), which `live/workers` starts, watches and ends."""
