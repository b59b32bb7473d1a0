"""How a daemon's process runs: its code, memory, priority, privileges and replacement."""
