"""Failure detection and member selection: which peers are heard on which links, and which nodes belong together.

`core/messaging` then runs the protocol that agrees on a view (a member list) of those nodes.
"""
