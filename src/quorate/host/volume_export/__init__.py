"""The process that keeps the fronts of this node (`core/volume_export`), and what it does to the kernel for them.

`requests` has what agents send. `system` has files and commands, which tests replace; it uses `mapper` and `discovery`. `device`, `export`
and `borrowing` have one part of the kernel each. `operations` has the steps of a front, `front` drives them, and `keeper` is the process.
"""
