"""The manager process and its interfaces to this machine: its socket, its storage and its network probes."""
