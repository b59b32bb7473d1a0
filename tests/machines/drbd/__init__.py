"""A DRBD pair on virtual machines, with DRBD's own resource agent and fence handlers. `make soak ONLY=drbd PART=scripted` runs it."""
