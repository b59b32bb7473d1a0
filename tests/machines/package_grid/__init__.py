"""Upgrade packages on a node of a running pair, under Pacemaker and under quorate: `make grid ONLY=package`.

`cells` is the table, `site` plays its cells one after the other on the unit grid's pair, `clients` watches the services
from outside, and `verdict` compares the stacks.
"""
