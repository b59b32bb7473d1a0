"""The holder process, a long-lived process that owns all volume exports of this node, and its operations on the kernel.

A volume export (a "front" in device, agent and command names) is the device between a volume and its iSCSI targets. It
can queue I/O or redirect it to the other storage controller. `core/volume_export` makes the decisions.

`requests` defines what resource agents send. `system` accesses files and runs commands, and is replaced in tests; it
uses `mapper` and `discovery`. `device`, `export` and `borrowing` each handle one part of the kernel. `operations`
implements the steps of an export (its operations on the kernel), and `driver` drives them. The module `keeper` is the
holder process itself.
"""
