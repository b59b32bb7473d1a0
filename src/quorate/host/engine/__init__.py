"""The engine process, which exchanges heartbeats and messages between the nodes, using either quorate's own engine or
Corosync.
"""
