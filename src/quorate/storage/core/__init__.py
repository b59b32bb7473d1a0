"""Keeps a storage volume available to its clients when it moves between two storage controllers (nodes).

Both controllers export the volume under one identity, so a multipath client sees one disk with two paths. Only the
controller that owns the disks serves the volume itself. It *lends* (re-exports) the volume to the other, which forwards
its clients' requests there. During a switchover both *hold* (queue) requests.

On each controller, the device between the volume and its clients is a *volume export* (also called a *front*), and has
its own state machine. The machine decides when requests are held, where clients' writes go, to which peer the volume is
lent, and when client sessions are closed.

It does not decide which controller may write. That follows from the ownership of the disks (ocf:heartbeat:makeRAID),
which the scheduler assigns.
"""
