"""Handles the requests that clients, such as `cibadmin` and `crm_mon`, send to this node's manager."""

from .requests import ClientRequestHandler

__all__ = ["ClientRequestHandler"]
