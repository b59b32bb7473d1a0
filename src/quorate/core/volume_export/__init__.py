"""The export of volumes by two controllers under one identity: one machine for each *front*, the device between a volume and its export.

Decided here: when a front waits, where it sends what clients write, to whom it lends its volume, when it closes its clients' sessions.
Not decided here: who may write. That is the right to the disks (ocf:heartbeat:makeRAID), and who gets it is the scheduler's business.
"""
