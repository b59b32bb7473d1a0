"""Findings of `quorate drill --check` about addresses and data. The placeholders are those of `drill`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "foreign-address": (
        "{by} makes the service listen on {address}, which belongs to {owner}: use a virtual IP, or this node's address"
    ),
    "absent-address": "{by} makes the service listen on {address}, which is neither on this node nor a virtual IP",
    "older-release": (
        "its release does not check listening addresses, empty directories or every unit that starts at boot; upgrade it"
    ),
    "cannot-start": "{node} could not start {names:several}: {lack}",
    "may-fail": "{names:several} may fail on {node}: {lack}",
    "unread-directory": "{path} is unreadable or has too many directories, so it is not known whether it has files",
    "inactive-device": "{device} was not checked: it appears only when the cluster activates it on this node",
    "socket-listens": "{unit} listens on port {port} of {node}, so a client can start the service outside the cluster",
    "empty-directory": "{path} has no files, but it has on {reference}: copy them, or put them on shared storage",
}
