"""The configuration history: who changed what, the configuration at any time, and how to restore it.

`reader` reads the history that `host/manager/history` has written, including configurations that a node had but the
cluster did not adopt. `difference` formats the difference between two versions, `restore` builds the change that
restores a version, and `cli/history` is the command.
Failures, as opposed to configuration changes, are in `stored_incidents`.
"""
