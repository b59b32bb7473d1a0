"""The waits between the loss of a node and its fencing: when each begins, and when it ends.

`waits` defines their lengths, and each of the other modules keeps the state of one or two of them. A wait that has
ended permits nothing: only evidence in the replicated log lets a service start (`core/quorum`).
"""
