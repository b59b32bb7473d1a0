"""The configuration history: who changed what, the configuration at any time, and how to restore it.

`reader` reads what `host/manager/history` has written, and what a node had and the cluster did not choose. `difference` puts it
into words, `restore` makes a change of it, `cli/history` is the command. What went wrong, and not what was changed, is in `incidents`.
"""
