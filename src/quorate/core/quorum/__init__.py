"""The single authority on quorum, on a partition's four permissions, and on the conditions for failover.

The permissions are to keep running services, to fence, to change the configuration, and to take over the services of
other nodes.
"""
