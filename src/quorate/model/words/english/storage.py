"""Problems that keep a storage set from moving, each followed by its remedy."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "files-stay": (
        "{group} exports files over NFS. While a client has one open, the set cannot leave its controller, which "
        "is then fenced"
    ),
    "add-clients": (
        "add the resource that moves open files and locks with the set; the exports are interrupted for a few seconds"
    ),
    "not-whole": "{why}",
    "mend": (
        "replace missing disks with `quorate storage replace NAME OLD NEW`. A rebuild finishes by itself; the "
        "status shows its progress"
    ),
}
