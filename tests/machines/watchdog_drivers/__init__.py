"""Tests the kernel's watchdog drivers against the devices that QEMU emulates: `make soak ONLY=watchdog-drivers`."""
