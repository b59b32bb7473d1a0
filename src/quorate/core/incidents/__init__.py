"""Builds incidents (`model/incidents`), for the manager's record and from recordings.

`entries` derives facts from the cluster's log entries. `availability` tracks what runs where. `grouping` groups the facts
into incidents, finds the first cause of each, and decides whether it is over. `record` adds ids and `bounds`, and
`merging` joins the records of several members.
"""
