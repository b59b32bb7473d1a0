"""The cluster stacks (the cluster software under test) that can run on a lab's nodes: quorate with its built-in
heartbeat engine, or with Corosync.
"""

from .configuration import FLOATING, Configuration, web_server_files
from .quorate import QuorateCorosyncStack, QuorateStack
from .stack import Stack, StackError

__all__ = [
    "FLOATING",
    "Configuration",
    "QuorateCorosyncStack",
    "QuorateStack",
    "Stack",
    "StackError",
    "web_server_files",
]
