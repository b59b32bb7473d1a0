"""What would have happened with another setting: a recorded incident is played on the simulator's stage.

`script` reads from the recording what befell the cluster, `stage` plays it, `changes` makes another configuration, `outcome` compares,
`command` is `quorate what-if`.
"""
