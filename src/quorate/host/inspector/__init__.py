"""The program that inspects the disks, logs and ports of a failed service for `host/agents/failures`."""
