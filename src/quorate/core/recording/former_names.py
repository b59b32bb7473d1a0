"""Former names of classes, for reading the checkpoints of earlier releases.

A checkpoint names each class by its module and its name. If you move or rename a class that a manager can hold, add a line here:
the name in the release, then the present name. Keep the lines sorted.
"""

CLASSES: dict[str, str] = {
    "quorate.core.replication.courier.Courier": "quorate.core.replication.envelopes.Envelopes",
    "quorate.core.replication.courier.Received": "quorate.core.replication.envelopes.Received",
}  # fmt: skip
