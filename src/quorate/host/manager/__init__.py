"""The manager process, which is the node's main cluster daemon and runs its resources, and its interfaces to this
machine: its socket, its storage and its network probes.
"""
