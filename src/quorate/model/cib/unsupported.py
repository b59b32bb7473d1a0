"""Detect valid Pacemaker configuration that quorate does not support: resources inside rkt bundles, and the DLM.

rkt is no longer developed; such resources that are already stored stay in the configuration, but are not run. Stored
DLM resources are run.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

from .document import Cib, CibError, Element, parse_fragment

# Agents that cannot work without the DLM. The agents in `dlm_users` can.
DAEMONS = ("controld", "o2cb", "clvm")
_RAID_SETS = ("Raid1", "mdraid")
_MARKS = (b"rkt", *(name.encode() for name in DAEMONS))


def objection(cib: Cib, xml: bytes | None) -> tuple[Sentence, bool] | None:
    """Return why a change must not add this XML, and whether the resource would stay inactive if it were stored anyway.

    The message includes the remedy. Return None if the change is allowed. Resources that the configuration already has
    are tolerated.
    """
    if xml is None or not any(mark in xml for mark in _MARKS):
        return None
    try:
        top = parse_fragment(xml)
    except CibError:
        return None  # The code that applies the change reports the error.
    known = {id for id, _ in (*_found(cib.configuration), *dlm_daemons(cib.configuration))}
    found = [*((id, what, True) for id, what in _found(top)), *((id, what, False) for id, what in dlm_daemons(top))]
    return next(
        ((say("flaws.at", place=id, problem=what), rests) for id, what, rests in found if id not in known), None
    )


def unsupported(cib: Cib) -> tuple[tuple[str, Sentence], ...]:
    """Return (ID, problem) for each configured resource that is not run because it is unsupported."""
    return tuple(dict.fromkeys(_found(cib.configuration)))


def _found(top: Element) -> Iterator[tuple[str, Sentence]]:
    for primitive in top.iter("primitive"):
        parent = primitive.getparent()
        if parent is not None and parent.tag == "bundle" and parent.find("rkt") is not None:
            yield primitive.get("id") or "", say("configuration.in-bundle")


# Resources that are the kernel's distributed lock manager (DLM), or need it. It does not work with quorate
# (docs/compatibility.md). dlm_controld needs Corosync, and requests the fencing of a lost node through a socket of
# Pacemaker's fencer. Without an answer there, its locks block for ever on all nodes, and so does every file system that
# uses them.


def dlm_daemons(top: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, message) for the resources that run the DLM or a daemon on top of it. `top` is a resource or any
    ancestor.
    """
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and resource.get("type") in DAEMONS:
            yield resource.get("id", ""), say("configuration.dlm", agent=resource.get("type", ""))


def dlm_users(top: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, message) for the resources that usually need the DLM. Each can be set up without it, which the
    configuration does not show.
    """
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and (what := _need(resource)):
            yield resource.get("id", ""), say("configuration.needs-dlm", what=what)


def dlm_resources(top: Element) -> list[tuple[str, Sentence]]:
    return [*dlm_daemons(top), *dlm_users(top)]


def _need(resource: Element) -> str:
    """Return the setting that shows that a resource needs the DLM, or "" if there is none."""
    agent = resource.get("type", "")
    given = {pair.get("name"): pair.get("value", "") for pair in resource.iterfind("instance_attributes/nvpair")}
    if (
        agent == "Filesystem"
        and given.get("fstype") in ("gfs2", "ocfs2")
        and "lock_nolock" not in given.get("options", "")
    ):
        return f"fstype={given['fstype']}"
    if agent == "LVM-activate" and given.get("vg_access_mode") in ("lvmlockd", "clvmd"):
        return f"vg_access_mode={given['vg_access_mode']}"
    if agent in _RAID_SETS and is_true(given.get("force_clones"), False):
        return "force_clones"
    return agent if agent == "lvmlockd" else ""
