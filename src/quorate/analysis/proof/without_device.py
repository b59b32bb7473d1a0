"""The two ways to fail over without a fence device, which `quorate prove` names beside the device that it proposes.

Their lines are comments. The simulation cannot know whether a service has data, so a script that executes a remedy must
never choose one of them.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.model.agents.kinds import holds_data
from quorate.model.arbiters import Arbiter
from quorate.model.cib import Cib, effective_option_name
from quorate.model.fencing.agents import agent_limitation
from quorate.model.fencing.configuration import read_devices
from quorate.model.settings import Settings
from quorate.tools.explain.trials import is_shell_safe

from .candidates import UNUSED_NETWORK_PREFIX, WATCHDOG_DEVICE, RemedyCandidate
from .configured import ServingMode, read_services


def candidates_without_device(cib: Cib, settings: Settings) -> Iterator[RemedyCandidate]:
    """Yield the candidates for a cluster that has no usable fence device."""
    if any(agent_limitation(device.agent) is None for device in read_devices(cib)):
        return
    services = [service for service in read_services(cib) if not service.is_harmless]
    with_data = {
        service.top_level_id
        for service in services
        if holds_data(service.agent) or service.serving_mode is ServingMode.PROMOTED
    }
    top_level_ids = dict.fromkeys(service.top_level_id for service in services if service.top_level_id not in with_data)
    commands = tuple(f"resource meta {name} set overlap harmless" for name in top_level_ids)
    if commands and is_shell_safe(*commands):
        lines = ("# or, for each service that has no data and may run twice:", *(f"#   crm {c}" for c in commands))
        yield RemedyCandidate(lines=lines, simulated_commands=commands)
    yield _self_fencing_candidate(cib, settings)


def _self_fencing_candidate(cib: Cib, settings: Settings) -> RemedyCandidate:
    """Return the candidate in which the nodes fence themselves. Two nodes need an arbiter that votes for that."""
    changed = msgspec.structs.replace(
        settings,
        watchdog=msgspec.structs.replace(settings.watchdog, device=settings.watchdog.device or WATCHDOG_DEVICE),
    )
    means = "watchdogs"
    if len(settings.nodes) == 2 and not any(arbiter.quorum_votes for arbiter in settings.arbiters):
        options = {"url": f"https://{UNUSED_NETWORK_PREFIX}.1:5480", "token_file": "/etc/quorate/arbiter.token"}
        changed = msgspec.structs.replace(
            changed,
            arbiters=(*settings.arbiters, Arbiter(name="lock-service", kind="lock", options=options)),
            quorum=msgspec.structs.replace(settings.quorum, two_node=False),
        )
        means = "a lock service and watchdogs"
    return RemedyCandidate(
        lines=(f"# or, for services with data: {means}, as in docs/recipes/no-fence-device.md",),
        simulated_commands=(
            f"configure property {effective_option_name(cib, 'stonith-enabled')}=true have-watchdog=true",
        ),
        settings=changed,
    )
