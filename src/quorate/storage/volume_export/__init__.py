"""Serves volumes over iSCSI from a pair of storage controllers, so that a takeover is at most a pause for the clients.

Both controllers see the same disks, but only one at a time, the owner, may use them. Clients have a path to both. So on
each controller a *volume export* (a "front" in device, agent and command names) sits between the volume and its iSCSI
targets. On the owner, it passes I/O to the volume. On the other controller, it forwards I/O to the owner over iSCSI:
the owner "lends" the volume, and its peer "borrows" it. While the volume moves, the exports queue I/O.

One long-lived *holder process* owns all exports of a node. This package has that process and its operations on the
kernel. `storage/core` makes the decisions.

Modules:
- `keeper`: the holder process itself.
- `requests`: what resource agents send to it.
- `operations`: the steps that an export performs on the kernel. `driver` runs them.
- `device`, `export`, `borrowing`: the device-mapper device, the iSCSI targets (LIO) and the iSCSI initiator.
- `system`: file access and commands, replaced in tests. It uses `mapper` and `discovery`.
"""
