"""The engine process, which provides membership and ordered messaging between the nodes (Corosync's role in a Pacemaker
cluster), using either quorate's own heartbeat protocol or Corosync itself.
"""
