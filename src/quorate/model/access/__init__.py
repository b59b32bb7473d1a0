"""Who may send which request on which socket, and how much each user may hold there.

`rules` has the types, and `table` is the one authorization table. Servers consult it, and docs/access.md is generated from it.
"""
