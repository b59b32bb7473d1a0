"""The process that keeps the fronts of this node (`core/volume_export`), and what it does to the kernel for them.

`requests` what agents send; `system` files and commands, which tests replace; `device`, `export`, `borrowing`, `connections` and
`journal` one part of the kernel each; `operations` the steps of a front; `keeper` the process; `command` its start.
"""
