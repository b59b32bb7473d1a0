"""Exports volumes from two storage controllers under one identity.

Each volume export (also called a *front*) is the device between a volume and its clients, and has its own state
machine. The machine decides when requests are held, where clients' writes go, to which peer the volume is lent
(re-exported), and when client sessions are closed.

It does not decide which controller may write. That follows from the ownership of the disks (ocf:heartbeat:makeRAID),
which the scheduler assigns.
"""
