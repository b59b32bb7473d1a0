"""Test failover without a fence device, on virtual machines with the kernel's softdog: `make soak ONLY=watchdog`."""
