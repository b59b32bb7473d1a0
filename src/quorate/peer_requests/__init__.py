"""The peer RPC service ("courier" in socket and log names). It carries data between nodes that does not belong in the
replicated log.

Examples are secrets and material for reports. It runs in a separate process next to the manager, so that reading log
files cannot delay a cluster decision. Its messages use the cluster's own channel, in the group `quorate.courier` (see
`quorate.group`), and are authenticated and encrypted like all others. It never uses ssh.

`service` is the process, which decides which nodes are asked and when an answer is complete. `work` executes the
requests.
"""
