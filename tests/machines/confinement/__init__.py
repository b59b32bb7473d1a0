"""`python -m tests.machines.confinement`: a cluster of two virtual machines, one under SELinux and one under AppArmor, both enforcing.

`image.sh` makes their disk and `machines` runs them. `inside` has what runs there, and what must come of it.
"""
