"""`quorate explain`: why a resource runs where it does, why not elsewhere, what would move it, and why it is stopped.

`causes` turns the scheduler's records into data, `trials` asks the scheduler what a change would do, and `text` formats
both.
"""
