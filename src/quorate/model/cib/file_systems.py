"""Finds the file systems that the cluster mounts for a resource."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.values import INFINITY, parse_score

from .document import Cib, Element
from .resolved import resolved

FILE_SYSTEM_AGENT = "Filesystem"
_DEPENDENCIES_MAX = 32
_READ_ONLY_TYPES = ("iso9660", "udf", "squashfs", "erofs")


def writable_directory(agent: str, parameters: Mapping[str, str]) -> str:
    """Return where a resource mounts a file system of its own for writing, or "" if it does not."""
    directory, options = parameters.get("directory", ""), parameters.get("options", "").split(",")
    is_writable = {"ro", "bind", "rbind"}.isdisjoint(options) and parameters.get("fstype") not in _READ_ONLY_TYPES
    return directory.rstrip("/") if agent == FILE_SYSTEM_AGENT and is_writable and directory.startswith("/") else ""


def find_needed_directories(cib: Cib, resource: str, node: str) -> list[str]:
    """Return the writable mounts that precede a resource in its group, or on which a constraint makes it depend."""
    resolver = resolved(cib)
    names, directories = [resource.partition(":")[0]], list[str]()
    for name in names:  # The list grows meanwhile.
        if (definition := resolver.find(name)) is None:
            continue
        if definition.agent_type == FILE_SYSTEM_AGENT:
            directories.append(writable_directory(FILE_SYSTEM_AGENT, definition.parameters(node)))
        dependencies = [member.get("id", "") for member in definition.xml.iterdescendants("primitive")]
        if definition.parent is not None:
            dependencies += [
                member.get("id", "") for member in definition.xml.itersiblings("primitive", preceding=True)
            ]
        for owner in definition.lineage:
            dependencies += _find_prerequisites(cib.root, owner.id)
        new_names = [dependency for dependency in dict.fromkeys(dependencies) if dependency not in names]
        names += new_names[: _DEPENDENCIES_MAX - len(names)]
    return list(filter(None, directories))


def _find_prerequisites(root: Element, resource: str) -> Iterator[str]:
    for constraint in root.iterfind("configuration/constraints/*"):
        if constraint.get("then") == resource and constraint.get("kind", "Mandatory") == "Mandatory":
            yield constraint.get("first", "")
        elif constraint.get("rsc") == resource and parse_score(constraint.get("score")) == INFINITY:
            yield constraint.get("with-rsc", "")
        elif constraint.tag == "rsc_order" and constraint.get("kind", "Mandatory") == "Mandatory" and len(constraint):
            members = [reference.get("id", "") for reference in constraint.iter("resource_ref")]
            yield from members[: members.index(resource)] if resource in members else ()
