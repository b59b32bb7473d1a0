"""Decides when this node adds, announces and gives up the virtual IPs of `ocf:quorate:address`.

`table.AddressTable` is the entry point. It runs beside the manager's state machine, in the same process, and talks to
the rest of the cluster only as an agent would: by the results of actions and by node attributes.

Source: docs/decisions/0630-harmless-overlap.md.
"""
