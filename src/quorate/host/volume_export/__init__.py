"""The holder process, a long-lived process that owns all volume exports of this node, and its operations on the kernel.

A volume export (a "front" in device, agent and command names) is the device between a volume and its iSCSI targets. It
can queue I/O or redirect it to the other storage controller. `core/volume_export` makes the decisions.

Modules:
- `keeper`: the holder process itself.
- `requests`: what resource agents send to it.
- `operations`: the steps that an export performs on the kernel. `driver` runs them.
- `device`, `export`, `borrowing`: one part of the kernel each.
- `system`: file access and commands, replaced in tests. It uses `mapper` and `discovery`.
"""
