"""The cluster's decision logic, as pure state machines: ``handle(event, now) -> effects``. It uses no I/O, clock,
randomness or threads.
"""
