"""Finds valid configuration that does not do what a user of Pacemaker expects, for the shell and the import."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.dates.time import ambiguous_month_warning
from quorate.model.sentences import Sentence, say
from quorate.model.text.patterns import lazy_pattern

from .document import Element
from .resolved import resolve_resource

_EXTERNAL_AGENT_OPTION = lazy_pattern(r"(?:^|\s)(?:-[A-Za-z0-9]*E|--external-agent)")


def ambiguous_dates(element: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, warning) for each date expression whose start or end gives only a year and a month."""
    for expression in element.iter("date_expression"):
        for name in ("start", "end"):
            if (message := ambiguous_month_warning(expression.get(name) or "")) is not None:
                yield expression.get("id") or "", message


def narrower_grants(element: Element) -> Iterator[tuple[str, Sentence]]:
    """Yield (ID, warning) for each ACL grant that covers whole elements in Pacemaker, and here only one attribute."""
    for permission in element.iter("acl_permission", "read", "write"):
        name, tag = permission.get("attribute"), permission.get("object-type") or permission.get("tag")
        if name and tag and permission.get("kind") != "deny":
            yield permission.get("id") or "", say("migration.narrower-grant", name=name, xpath=f"//{tag}[@{name}]")


def is_clustermon_with_agent(primitive: Element) -> bool:
    """Return whether this is a ClusterMon that makes crm_mon call a program for each event. In quorate, an alert does
    that.
    """
    resource = resolve_resource(primitive)
    if resource.agent_type != "ClusterMon":
        return False
    return _EXTERNAL_AGENT_OPTION.search(resource.parameters().get("extra_options", "")) is not None
