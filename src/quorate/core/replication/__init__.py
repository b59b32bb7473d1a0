"""The replicated log, built on the engine's agreed views (memberships). It keeps the same state on every member, and
decides when an entry is committed.
"""
