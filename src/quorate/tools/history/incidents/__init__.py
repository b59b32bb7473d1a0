"""Reconstructs incidents (failures and resource moves) for `quorate explain --incident`, the console and
`quorate what-if`.

Incidents are built from facts: single events such as a failed action or a lost node. `entries` derives facts from the
cluster's log entries, and `from_status` rebuilds them from the current status. `availability` tracks what runs where.
`grouping` groups the facts into incidents, finds the first cause of each, and decides whether it is over.
"""
