"""The programs that run on the nodes of `make store-grid`."""
