"""Reconstructs incidents (failures and resource moves) for `quorate explain --incident`, the console and `quorate
what-if`.

`entries` derives facts from the cluster's log entries: what should run, and what happened. `remembered` rebuilds such
facts from the current status. `serving` tracks what runs. `account` groups the facts into incidents, finds the first
cause of each, and decides whether it is over.
"""
