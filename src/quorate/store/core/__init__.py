"""A small replicated key-value store for leader keys, claims (cluster-wide locks) and leases that keeps working on one
of two nodes.

Every acknowledged change is on both disks, unless the other node is known to be powered off. The module `replica_set`
defines that rule.
"""
