"""The supervisor, which starts, monitors and restarts the cluster processes of a node."""
