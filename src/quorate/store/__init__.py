"""The `store` process of a node: a key-value store that two nodes replicate, each on its own disk.

This package does the I/O. The decisions are made in `core/store`.
"""
