"""Findings of `quorate doctor` about a storage set, each followed by its remedy.

A storage set is a RAID on disks that two nodes (controllers) share, together with its volumes. It runs on one
controller at a time.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # A file that an NFS client has open keeps the volume from being unmounted. {group} is a resource group.
    "files-stay": (
        "{group} exports files over NFS. While a client has one open, the set cannot leave its controller, which "
        "is then fenced"
    ),
    # Remedy: add an NfsClients resource, which carries the NFS clients' state across a failover.
    "add-clients": (
        "add the resource that moves open files and locks with the set; the exports are interrupted for a few seconds"
    ),
    "not-whole": "{why}",  # The set is degraded: it lacks a disk or is being rebuilt.
    "mend": (  # the remedy for a degraded set
        "replace missing disks with `quorate storage replace NAME OLD NEW`. A rebuild finishes by itself; the "
        "status shows its progress"
    ),
}
