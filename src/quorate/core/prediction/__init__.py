"""Predicts what an action or a fault would do to the services of a running cluster (docs/decisions/0640).

`predict` is the only place that answers this question. It takes the `LiveState` and an event from `events`, and returns
a `Prediction`. It runs the real quorum rules and the real scheduler, and does no I/O.
"""
