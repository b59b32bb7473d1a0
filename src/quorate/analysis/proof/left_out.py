"""What a configuration has and the simulated cluster has not: bundles without a service that the cluster runs inside, and a maintenance of
the whole cluster. They are taken out before a proof, and told."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element

_REFERENCES = ("rsc", "with-rsc", "first", "then", "node")


def without(cib: Cib) -> tuple[Cib, tuple[str, ...]]:
    """A configuration that can be played, and a few words for each thing that it lacks."""
    copy = cib.copy()
    told: dict[str, str] = {}  # id -> words
    for element in [each for each in copy.configuration.iter("bundle") if each.find("primitive") is None or each.find("rkt") is not None]:
        name = element.get("id") or ""
        told |= {name: f"bundle {name}"} | {each.get("id") or "": f"bundle {name}" for each in element.iter("primitive")}
        _drop(element)
    constraints = copy.section("constraints")
    for element in list(constraints.iter()) if constraints is not None and told else ():
        names = {element.get(name) for name in _REFERENCES} | ({element.get("id")} if element.tag == "resource_ref" else set())
        if names & set(told):
            _drop(element)
    copy.touch()
    return copy, tuple(dict.fromkeys(told.values()))


def after_maintenance(cib: Cib) -> Cib:
    """What runs goes on running then. In the simulated cluster nothing runs yet, so nothing would be started."""
    copy = cib.copy()
    for pair in [each for each in copy.configuration.iterfind("crm_config//nvpair") if each.get("name") == "maintenance-mode"]:
        pair.set("value", "false")
    copy.touch()
    return copy


def _drop(element: Element) -> None:
    """Removes a resource, and the group or clone that is empty then."""
    parent = element.getparent()
    if parent is None:
        return
    parent.remove(element)
    if parent.tag in ("group", "clone", "master") and parent.find("primitive") is None and parent.find("group") is None:
        _drop(parent)
