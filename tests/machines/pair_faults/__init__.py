"""Faults of a pair that need a whole kernel or a real systemd: bonds, VLANs, IPVS, and a failing nginx unit."""
