"""Alerts: which events are sent to which recipients, in which order, and what is stored so that none is lost."""

from .machine import Alerts

__all__ = ["Alerts"]
