"""Values that one process of a node writes and others read without waiting for it."""
