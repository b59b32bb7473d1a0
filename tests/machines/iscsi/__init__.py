"""Storage fencing on a real iSCSI target, in virtual machines: `make soak ONLY=iscsi`."""
