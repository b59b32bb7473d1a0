"""This node's part in the cluster's settings."""

from .machine import AgreedSettings

__all__ = ["AgreedSettings"]
