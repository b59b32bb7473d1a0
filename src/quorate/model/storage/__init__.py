"""What the cluster knows about shared and replicated storage: DRBD, the DLM, mounts and RAID sets."""
