"""The waits between the loss of a node and its fencing: when each begins, and when it ends.

`waits` defines their lengths, `outlook` how they combine, and `forecast` their total for a loss that has not happened.
The other modules have the state or the rule of one or two waits each.
A wait that has ended permits nothing: only evidence in the replicated log lets a service start (`core/quorum`).
"""
