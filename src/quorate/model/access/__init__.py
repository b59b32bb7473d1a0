"""Authorization: who may send which request on which socket, and the per-user limits there.

`rules` defines the types, and `table` is the single authorization table. Servers consult it, and docs/dev/access.md is
generated from it.
"""
