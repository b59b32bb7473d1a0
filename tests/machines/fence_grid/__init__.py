"""Cross fence devices with their target's state and with faults, under Pacemaker and under quorate: `make grid ONLY=fence`.

`cells` is the table. `play` runs one cell in a `site`, with the servers of `devices` in front of the `machines` or the
`hypervisor`. `verdict` compares the stacks. The programs in `inside` run in the lab.
"""
