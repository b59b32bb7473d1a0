"""Shows what would have happened with another setting, by re-enacting a recorded incident in the simulated cluster.

`coverage` finds a recording of the incident, and `script` extracts the external events from it.
`changes` builds the alternative configuration, `reenactment` runs the simulation, and `outcomes` compares the results.
The command is in `cli/what_if`.
"""
