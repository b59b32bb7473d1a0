"""Read-only checks with which a node reports whether it could start a service."""
