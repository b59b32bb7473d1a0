"""Shows what would have happened with another setting, by re-enacting a recorded incident in the simulated cluster.

`script` reads from the recording what befell the cluster, `cluster` plays it, `changes` makes another configuration, `outcome` compares,
The command is `cli/what_if`.
"""
