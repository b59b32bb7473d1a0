"""What a configuration may say and this software cannot do: services inside bundles of rkt, and the DLM.

rkt is not developed any more; what is stored of it stays and rests. What is stored of the DLM is run.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

from .document import Cib, CibError, Element, parse_fragment

DAEMONS = ("controld", "o2cb", "clvm")  # agents that cannot work without it; the others can
_RAID_SETS = ("Raid1", "mdraid")
_MARKS = (b"rkt", *(name.encode() for name in DAEMONS))


def objection(cib: Cib, xml: bytes | None) -> tuple[Sentence, bool] | None:
    """Why a change must not bring this in, in one sentence that says what to do, and whether it would rest if it were stored. None
    when it may. What the configuration has already is no news."""
    if xml is None or not any(mark in xml for mark in _MARKS):
        return None
    try:
        top = parse_fragment(xml)
    except CibError:
        return None  # who applies it says what is wrong with it
    known = {id for id, _ in (*_found(cib.configuration), *dlm_daemons(cib.configuration))}
    found = [*((id, what, True) for id, what in _found(top)), *((id, what, False) for id, what in dlm_daemons(top))]
    return next(
        ((say("flaws.at", place=id, problem=what), rests) for id, what, rests in found if id not in known), None
    )


def unsupported(cib: Cib) -> tuple[tuple[str, Sentence], ...]:
    """(id, what is wrong) of each that the configuration has, and that rests."""
    return tuple(dict.fromkeys(_found(cib.configuration)))


def _found(top: Element) -> Iterator[tuple[str, Sentence]]:
    for primitive in top.iter("primitive"):
        parent = primitive.getparent()
        if parent is not None and parent.tag == "bundle" and parent.find("rkt") is not None:
            yield primitive.get("id") or "", say("configuration.in-bundle")


# Resources that are the kernel's distributed lock manager (DLM), or need it. It does not work with quorate (docs/compatibility.md).
# dlm_controld needs Corosync, and has a lost node fenced through a socket of Pacemaker's fencer. Without an answer there, its locks wait
# for ever, and so does each file system that uses them, on all nodes.


def dlm_daemons(top: Element) -> Iterator[tuple[str, Sentence]]:
    """(id, what to say) of the resources that run it, or a daemon on top of it. `top`: a resource, or anything above."""
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and resource.get("type") in DAEMONS:
            yield resource.get("id", ""), say("configuration.dlm", agent=resource.get("type", ""))


def dlm_users(top: Element) -> Iterator[tuple[str, Sentence]]:
    """(id, what to say) of the resources that need the DLM as a rule. Each can be set up in a way that does not, and the configuration does
    not tell."""
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and (what := _need(resource)):
            yield resource.get("id", ""), say("configuration.needs-dlm", what=what)


def dlm_resources(top: Element) -> list[tuple[str, Sentence]]:
    return [*dlm_daemons(top), *dlm_users(top)]


def _need(resource: Element) -> str:
    """The word of the configuration by which it shows; "" for none."""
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
