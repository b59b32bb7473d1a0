"""Self-fencing promises: which one a node makes, what all nodes remember of them, and how the feeder enforces one."""
