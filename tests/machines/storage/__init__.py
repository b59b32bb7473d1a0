"""Test storage takeovers on virtual machines while a client writes: `python -m tests.machines.storage`.

The lab has two storage controllers, a disk shelf and a client. `machines` drives them through `tests/machines/vms`, and
`install` copies this checkout to the controllers. `stack` sets up the cluster, and `exports` the RAID sets. `takeovers`
injects the faults, `writes` verifies the client's data, and `rounds` records the result of each event.
"""
