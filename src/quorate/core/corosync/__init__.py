"""The Corosync engine: membership views and ordered messages on top of Corosync's closed process groups (CPG).

This package adds the agreement that CPG does not provide. See docs/dev/corosync.md and
docs/decisions/0050-views-on-corosync.md.
"""
