"""The messages that the engine (the membership and messaging layer) exchanges with other engines, its manager, and
applications.
"""
