"""The watchdog device, and the process that feeds it (the feeder)."""
