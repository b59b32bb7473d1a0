"""Detect valid Pacemaker configuration that quorate does not support: resources inside rkt bundles, and the DLM (the
kernel's distributed lock manager) on an engine other than Corosync.

Changes that add such resources are refused. If the CIB already has them, they stay in it. DLM resources are then run,
but resources in rkt bundles are not (rkt is no longer developed).
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true

from .document import Cib, CibError, Element, parse_fragment
from .resolved import ResolvedResource, Resolver

# Agents that cannot work without the DLM. `dlm_users` finds other resources, which only usually need it.
DLM_DAEMON_AGENTS = ("controld", "o2cb", "clvm")
_RAID_AGENTS = ("Raid1", "mdraid")
# XML that contains none of these needs no parsing.
_KEYWORDS = (b"rkt", *(name.encode() for name in DLM_DAEMON_AGENTS))


def unsupported_reason(cib: Cib, xml: bytes | None, engine: str) -> tuple[Sentence, bool] | None:
    """Return why a change must not add this XML, and whether the resource would stay inactive if it were stored anyway.

    The message includes the remedy. Return None if the change is allowed. Resources that the configuration already has
    are tolerated.
    """
    if xml is None or not any(keyword in xml for keyword in _KEYWORDS):
        return None
    try:
        top = parse_fragment(xml)
    except CibError:
        return None  # The code that applies the change reports the error.
    existing_ids = {id for id, _ in (*_rkt_resources(cib.configuration), *dlm_daemons(cib.configuration))}
    problems = [
        *((id, problem, True) for id, problem in _rkt_resources(top)),
        *((id, problem, False) for id, problem in dlm_daemons(top) if engine != "corosync"),
    ]
    return next(
        (
            (say("flaws.at", place=id, problem=problem), stays_inactive)
            for id, problem, stays_inactive in problems
            if id not in existing_ids
        ),
        None,
    )


def unsupported_resources(cib: Cib) -> tuple[tuple[str, Sentence], ...]:
    """Return (ID, problem) for each configured resource that is not run because it is unsupported."""
    return tuple(dict.fromkeys(_rkt_resources(cib.configuration)))


def _rkt_resources(top: Element) -> Iterator[tuple[str, Sentence]]:
    for primitive in top.iter("primitive"):
        parent = primitive.getparent()
        if parent is not None and parent.tag == "bundle" and parent.find("rkt") is not None:
            yield primitive.get("id") or "", say("configuration.in-bundle")


# The functions below find resources that are the DLM or need it. dlm_controld needs Corosync (docs/recipes/gfs2.md).


def dlm_daemons(top: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, message) for the resources that run the DLM or a daemon on top of it. `top` is a resource or any
    ancestor.
    """
    for resource in top.iter("primitive", "template"):
        if resource.get("class") == "ocf" and resource.get("type") in DLM_DAEMON_AGENTS:
            yield resource.get("id", ""), say("configuration.dlm", agent=resource.get("type", ""))


def dlm_users(top: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, message) for the resources that usually need the DLM, such as a GFS2 file system.

    This is not certain, because they can be set up without the DLM in ways that the CIB does not show.
    """
    for resource in map(Resolver(top).resource, top.iter("primitive")):
        if resource.agent_class == "ocf" and (setting := _dlm_setting(resource)):
            yield resource.id, say("configuration.needs-dlm", what=setting)


def dlm_resources(top: Element) -> list[tuple[str, Sentence]]:
    return [*dlm_daemons(top), *dlm_users(top)]


def _dlm_setting(resource: ResolvedResource) -> str:
    """Return the setting that shows that a resource needs the DLM, or "" if there is none."""
    agent, parameters = resource.agent_type, resource.parameters()
    if (
        agent == "Filesystem"
        and parameters.get("fstype") in ("gfs2", "ocfs2")
        and "lock_nolock" not in parameters.get("options", "")
    ):
        return f"fstype={parameters['fstype']}"
    if agent == "LVM-activate" and parameters.get("vg_access_mode") in ("lvmlockd", "clvmd"):
        return f"vg_access_mode={parameters['vg_access_mode']}"
    if agent in _RAID_AGENTS and is_true(parameters.get("force_clones"), False):
        return "force_clones"
    return agent if agent == "lvmlockd" else ""
