"""Shows what would have happened with another setting, by re-enacting a recorded incident in the simulated cluster.

`script` extracts the external events from the recording, `changes` builds the alternative configuration, and
`reenactment` runs the simulation. The command is in `cli/what_if`.
"""
