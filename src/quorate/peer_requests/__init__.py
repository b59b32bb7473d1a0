"""The courier of a node: what has to get to other nodes and is no business of the log (secrets, material for reports).

A process of its own beside the manager: reading logs must not hold up a decision. Its messages travel in the cluster's own
channel as those of the group `quorate.courier` (`quorate.group`), authenticated and encrypted as all of them, and never by
ssh. `service` is the process, which decides who is asked and when an answer is complete. `work` does what is asked.
"""
