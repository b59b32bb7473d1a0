"""Checks that the wait which the status names for a lost node is the wait that happens."""

from .checker import StatedWaitChecker

__all__ = ["StatedWaitChecker"]
