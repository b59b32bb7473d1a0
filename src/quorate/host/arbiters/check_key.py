"""The mark of a periodic check. It is not in `model/arbiters`, of which an earlier release may have loaded its own."""

CHECK_KEY = 0  # This is the check's `Question.key`. The core numbers its own requests from 1.
