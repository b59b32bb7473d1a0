"""`quorate updater`, the per-node service that installs packages and reboots for `quorate update`, and makes other
reboots wait their turn.
"""
