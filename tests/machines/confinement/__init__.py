"""Test a cluster of two virtual machines, one under SELinux and one under AppArmor, both in enforcing mode.

Run it with `python -m tests.machines.confinement`. `image.sh` builds the disk image, and `machines` boots it. The
directory `inside` holds the checks that run in the machines.
"""
