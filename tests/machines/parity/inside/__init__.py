"""Programs that run on the nodes of the parity test."""
