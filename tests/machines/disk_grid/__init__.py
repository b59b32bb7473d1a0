"""Cross file systems, LVM and DRBD with cluster events on two virtual machines, under Pacemaker and under quorate.

`files` and `drbd` are the two tables, in the terms of `cells` and `events`. `play` runs a table on a `site`, where
clients and `owners` watch from outside, and `verdict` compares the stacks. The programs in `guest` run on the machines.
"""
