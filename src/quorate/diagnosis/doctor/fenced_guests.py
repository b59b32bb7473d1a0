"""The findings of `quorate doctor` about fence devices that are in doubt, or whose reboot can give a guest's services two
owners. The latter is so under Pacemaker too, because it lies in what the agents do.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.model.cib import Cib
from quorate.model.cib.machine_kinds import VIRTUAL, machine_kind_of
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.machines import PHYSICAL_POWER_AGENTS, SINGLE_HOST_AGENTS, is_hypervisor_device
from quorate.model.fencing.trust import DOUBTED_DEVICE_MESSAGES
from quorate.model.sentences import say
from quorate.model.words import problem_and_remedy

from .facts import DoctorFacts, SplitBrainProtection
from .findings import CONFIGURATION_LOCATION, Finding, Severity, location_in_configuration

DOUBTED_CODE, RESUMES_CODE, SEVERAL_HOSTS_CODE = CODES = (
    "device-doubted",
    "reboot-resumes-guest",
    "guest-on-several-hosts",
)
_Ways = Mapping[str, Sequence[Sequence[FenceDevice]]]  # For each node, the sets of devices that can fence it.


def findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    if len(facts.settings.nodes) < 2 or facts.cib is None or not protection.is_fencing_enabled:
        return
    yield from _doubted_devices(facts)
    ways = {node.name: ways_to_fence(facts.cib, node.name, protection.devices) for node in facts.settings.nodes}
    if facts.options.stonith_action == "reboot":
        yield from _resuming_devices(facts.cib, ways)
    yield from _guests_on_several_hosts(ways)


def _doubted_devices(facts: DoctorFacts) -> Iterator[Finding]:
    for message in facts.running_cluster.status.banner_messages if facts.running_cluster is not None else ():
        if message.code in DOUBTED_DEVICE_MESSAGES:
            problem, remedy = problem_and_remedy(message)
            location = location_in_configuration(str(message.fields["device"]))
            yield Finding(
                code=DOUBTED_CODE, severity=Severity.UNSAFE, problem=problem, location=location, remedy=remedy
            )


def _resuming_devices(cib: Cib, ways: _Ways) -> Iterator[Finding]:
    device_ids = dict.fromkeys(
        device.id
        for node, node_ways in ways.items()
        for way in node_ways
        for device in way
        if device.action_name("reboot") != "off"
        and (
            is_hypervisor_device(device)
            or (device.agent in PHYSICAL_POWER_AGENTS and machine_kind_of(cib, node) == VIRTUAL)
        )
    )
    if device_ids:
        yield Finding(
            code=RESUMES_CODE,
            severity=Severity.WARNING,
            problem=say("doctor.reboot-resumes-guest", devices=tuple(device_ids)),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.leave-guests-off"),
            remedy_lines=tuple(f"crm resource param {device} set pcmk_reboot_action off" for device in device_ids),
        )


def _guests_on_several_hosts(ways: _Ways) -> Iterator[Finding]:
    """Yield a finding if a node counts as fenced as soon as one of several hosts has answered."""

    def hosts_of(way: Sequence[FenceDevice]) -> frozenset[tuple[str, str]]:
        return frozenset(device.endpoint for device in way if device.agent in SINGLE_HOST_AGENTS)

    if nodes := tuple(node for node, node_ways in ways.items() if len({*filter(None, map(hosts_of, node_ways))}) > 1):
        yield Finding(
            code=SEVERAL_HOSTS_CODE,
            severity=Severity.WARNING,
            problem=say("doctor.guest-on-several-hosts", nodes=nodes),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.define-guests-once"),
            remedy_lines=("virsh migrate --live --persistent --undefinesource GUEST URI",),
        )
