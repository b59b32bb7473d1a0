"""Reconstructs incidents (failures and resource moves) for `quorate explain --incident`, the console and `quorate
what-if`.

`entries` derives facts from the cluster's log entries: what should run, and what happened. `from_status` rebuilds such
facts from the current status. `availability` tracks what runs. `grouping` groups the facts into incidents, finds the first
cause of each, and decides whether it is over.
"""
