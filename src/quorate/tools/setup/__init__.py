"""The commands that prepare a node: keygen, init and check."""
