"""Plans the restart of a resource as `crm resource restart` does it: target-role is set to Stopped until the resource
has stopped, and then gets its previous value again.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.reports import ExitCode
from quorate.model.sentences import Sentence, say
from quorate.tools.commands.resources import lookup_resource, running_nodes
from quorate.tools.shell.language.kinds import RESOURCE_TAGS

from ..cluster import CommandRefused
from ..reading.definitions import plain_values
from ..reading.snapshot import build_snapshot
from ..reading.texts import message_text
from ..values import Effects, Restart
from .editing import set_values
from .plan import PlanContext, effects_of
from .trial import ConfigurationDiff, difference_between

TARGET_ROLE, STOPPED = "target-role", "Stopped"


class RestartPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The first half of a restart, and what the second half must restore."""

    effects: Effects
    stop_patch: bytes
    previous_roles: dict[str, str]  # By resource. A role that was not set is "".


def plan_restart(context: PlanContext, action: Restart) -> RestartPlan:
    """Plan a restart. Raises CommandFailed if the resource does not run, or the user may not stop it."""
    name = action.resource
    element = context.visible_cib().find_configured(name)
    if element is None or element.tag not in RESOURCE_TAGS:
        raise CommandRefused(ExitCode.NOSUCH, say("reasons.no-resource", resource=name))
    # A member's own target-role overrides that of its container.
    roles = {
        part.get("id", ""): role
        for part in element.iter(*RESOURCE_TAGS)
        if (role := plain_values(part, "meta_attributes").get(TARGET_ROLE, "")) or part is element
    }
    cluster = build_snapshot(context.full_status, context.now).cluster
    resource = lookup_resource(cluster, name)
    if resource is None or not resource.managed or roles[name].lower() == "stopped" or not is_running(context, name):
        raise CommandRefused(ExitCode.UNSAFE, say("forms.cannot-restart", name=name))
    difference = _role_difference(context, dict.fromkeys(roles, STOPPED))
    effects = effects_of(context, difference.patch, (), difference.lines, (), repr(action))
    steps = (step.localized_text for step in effects.actions if step.code == "effects.verb-stop")
    instances = (str(step.fields["resource"]) for step in steps if isinstance(step, Sentence))
    stopped = dict.fromkeys(instance.partition(":")[0] for instance in instances)
    effects = msgspec.structs.replace(
        effects,
        text=message_text(say("forms.restarts", names=tuple(stopped) or (name,)), "warning"),
        difference=(),
        findings=tuple(finding for finding in effects.findings if not finding.code.startswith("doctor.")),
    )
    return RestartPlan(effects=effects, stop_patch=difference.patch, previous_roles=roles)


def is_running(context: PlanContext, name: str) -> bool:
    return bool(running_nodes(build_snapshot(context.full_status, context.now).cluster, name))


def start_patch(context: PlanContext, previous_roles: Mapping[str, str]) -> bytes:
    """Return the patch that restores the target roles, or b"" if somebody else has done so."""
    return _role_difference(context, previous_roles).patch


def _role_difference(context: PlanContext, roles: Mapping[str, str]) -> ConfigurationDiff:
    current = context.visible_cib()
    target = current.copy()
    for name, role in roles.items():
        if (element := target.find_configured(name)) is not None:
            set_values(target, element, "meta_attributes", {TARGET_ROLE: role})
    target.invalidate_caches()
    return difference_between(current, target, context.now, can_read_all=context.can_read_all)
