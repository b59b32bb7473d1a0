"""The cluster stacks (the cluster software under test) that can run on a lab's nodes: quorate with its built-in
heartbeat engine, or with Corosync.
"""

from .configuration import VIRTUAL_IP, Configuration, web_server_files
from .quorate import QuorateCorosyncStack, QuorateStack
from .stack import ClusterStack, StackError

__all__ = [
    "VIRTUAL_IP",
    "Configuration",
    "QuorateCorosyncStack",
    "QuorateStack",
    "ClusterStack",
    "StackError",
    "web_server_files",
]
