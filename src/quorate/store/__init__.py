"""A key-value store that two nodes replicate, each on its own disk.

The modules here are the `store` process of a node, and do the I/O. `core` makes the decisions, `etcd` serves Patroni,
and `commands` has `quorate store` and `quorate claim`.
"""
