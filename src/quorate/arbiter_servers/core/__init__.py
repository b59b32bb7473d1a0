"""The decisions of the lock service and of the witness, without I/O."""
