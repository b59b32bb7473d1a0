"""`make soak ONLY=parity`: the same scenario on quorate and on its peer, judged from outside (docs/dev/parity.md).

A `scenario` is read by `language` or made by `draw`. `player` plays it on one of the `stacks`, in a process of its own.
The `cluster` in it has one of the `workloads`, emulated `devices` and `disks`, and suffers `troubles`. The `observer`
records an `outcome`. `verdict` compares outcomes, and `accepted` reads the exceptions. `campaign` decides which runs a
verdict needs, and `results` makes and stores them. The `interviewer` asks quorate for its `story`.
`inside` holds what runs on the nodes.
"""
