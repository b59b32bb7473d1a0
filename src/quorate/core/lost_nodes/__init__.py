"""The waits between the loss of a node and its fencing: when each begins, and when it ends.

`waits` defines their lengths, and `outlook` how they combine. The other modules keep the state of one or two waits each.
A wait that has ended permits nothing: only evidence in the replicated log lets a service start (`core/quorum`).
"""
