"""The messages that the engine (the membership and messaging layer, like Corosync) exchanges with other engines, with
applications, and with its manager (the node's resource management daemon, like Pacemaker).
"""
