"""Resources that are the kernel's distributed lock manager (DLM), or need it. It does not work with quorate (docs/compatibility.md).

dlm_controld needs Corosync, and has a lost node fenced through a socket of Pacemaker's fencer. Without an answer there, its locks wait for
ever, and so does each file system that uses them, on all nodes.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

from .document import Element

DAEMONS = ("controld", "o2cb", "clvm")  # agents that cannot work without it; the others can
_RAID_SETS = ("Raid1", "mdraid")


def daemons(top: Element) -> Iterator[tuple[str, Sentence]]:
    """(id, what to say) of the resources that run it, or a daemon on top of it. `top`: a resource, or anything above."""
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and resource.get("type") in DAEMONS:
            yield resource.get("id", ""), say("configuration.dlm", agent=resource.get("type", ""))


def users(top: Element) -> Iterator[tuple[str, Sentence]]:
    """(id, what to say) of the resources that need the DLM as a rule. Each can be set up in a way that does not, and the configuration does
    not tell."""
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and (what := _need(resource)):
            yield resource.get("id", ""), say("configuration.needs-dlm", what=what)


def all_in(top: Element) -> list[tuple[str, Sentence]]:
    return [*daemons(top), *users(top)]


def _need(resource: Element) -> str:
    """The word of the configuration by which it shows; "" for none."""
    agent = resource.get("type", "")
    given = {pair.get("name"): pair.get("value", "") for pair in resource.iterfind("instance_attributes/nvpair")}
    if agent == "Filesystem" and given.get("fstype") in ("gfs2", "ocfs2") and "lock_nolock" not in given.get("options", ""):
        return f"fstype={given['fstype']}"
    if agent == "LVM-activate" and given.get("vg_access_mode") in ("lvmlockd", "clvmd"):
        return f"vg_access_mode={given['vg_access_mode']}"
    if agent in _RAID_SETS and is_true(given.get("force_clones"), False):
        return "force_clones"
    return agent if agent == "lvmlockd" else ""
