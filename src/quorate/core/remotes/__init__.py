"""Remote nodes: machines that run services but are not cluster members, as with Pacemaker Remote.

`hosts` is the cluster's end of a connection, and `node` is the remote machine's end. `offline` polls offline remote
nodes. `rights` limits what a remote node may request.
"""

from __future__ import annotations

from .hosts import RemoteConnections
from .node import RemoteNode
from .offline import OfflineRemotePoller

__all__ = ["OfflineRemotePoller", "RemoteConnections", "RemoteNode"]
