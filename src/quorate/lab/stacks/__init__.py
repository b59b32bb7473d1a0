"""Cluster stacks that can be put on a laboratory's nodes: this project's, with either group layer."""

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
