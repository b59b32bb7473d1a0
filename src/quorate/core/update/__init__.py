"""Rolling updates, which patch the cluster's nodes one at a time (docs/decisions/0410).

The DC advances an update run from step to step (`steps`), based on a snapshot of the cluster state (`facts`). Operators
start, resume and abandon a run (`requests`). Each node's updater does the local work (`updater`).
`core/manager/updating` connects these parts to the replicated log.
"""
