"""The data of self-fencing: a node's promise, and the watchdog that enforces it."""
