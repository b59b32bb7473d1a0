"""The programs that run on the nodes of `make grid ONLY=store`."""
