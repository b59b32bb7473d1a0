"""Faults against the usual set-ups: no incident may blame a healthy node, and its downtime must contain the client's.

`table` has the cells, and `runner` plays one and judges what the commands print on each node. `simulated` and `live`
are the two rigs. `make grid ONLY=incident` plays them all.
"""
