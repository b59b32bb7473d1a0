"""Remote nodes: the encrypted connection, the daemon `quorate remote`, and the manager's side of the connection."""
