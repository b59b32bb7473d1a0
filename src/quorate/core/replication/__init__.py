"""The replicated log, which keeps the same state on every member and decides when an entry is committed.

It is built on the agreed views (memberships) and the totally ordered messages of the engine, the messaging layer.
"""
