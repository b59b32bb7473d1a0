"""The findings of `quorate doctor` about fencing: whether every node can be fenced, whether that was ever tested, and
what to do if not.

A `SplitBrainProtection` summarizes the configured fencing and quorum settings. Its field `both_may_continue` is true if
both partitions may keep running after a split: with `two_node`, or with no-quorum-policy=ignore and no voting arbiter.
Only a fence device can then decide between them. A watchdog cannot, because neither partition has a reason to
self-fence.

A *promise* is a node's guarantee to self-fence within a known time, and an *arbiter* is a tie-breaker outside the
cluster.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from quorate.core.fencing.watchdog_fencing import WATCHDOG_DEVICE
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.model.arbiters import Nature
from quorate.model.cib import Cib, effective_option_name
from quorate.model.cib.failures import describe_failure
from quorate.model.fencing.advice import UnfenceableNode, option_findings, unfenceable_nodes, ways_to_fence
from quorate.model.fencing.agents import can_stop_node
from quorate.model.fencing.configuration import (
    disabled_devices,
    disabled_devices_for,
    is_device_starting,
    node_attributes,
    nodes_running_device,
    read_devices,
)
from quorate.model.fencing.devices import FenceDevice
from quorate.model.options.cluster import ACCEPTED, REFUSED, TWO_NODE_DEFENCE_OPTION
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import Settings
from quorate.model.state.fencings import MANUAL_DEVICE, NEW_BOOT_DEVICE, FencingAttempts, merge_attempts
from quorate.model.values import is_true
from quorate.model.words.reports import explain_fencing_failure

from .facts import DoctorFacts, SplitBrainProtection
from .fencing_delay import fencing_delay_findings
from .findings import (
    CONFIGURATION_LOCATION,
    Condition,
    Finding,
    Severity,
    as_sentence,
    location_in_configuration,
    on_nodes,
)
from .harmless import unfenced_ids
from .primitives import agent_spec_of, all_primitives
from .quorum import SET_POLICY_STOP_COMMAND
from .settings_remedies import ADD_LOCK_ARBITER_COMMAND, lock_arbiter_lines

FENCING_TEST_AGE_DAYS_MAX = 180
# Names in the fencing history that stand for no real fence device.
_PSEUDO_DEVICES = (MANUAL_DEVICE, WATCHDOG_DEVICE, SELF_FENCING_DEVICE, NEW_BOOT_DEVICE)
# A fencing is recorded both in a node's file and in the cluster's history, by different clocks. Records that are at
# most this far apart are the same event.
_SAME_EVENT_S = 60
WATCHDOG_SETTINGS_LINES = ("[watchdog]", 'device = "/dev/watchdog"')
_EDIT_AND_RESTART_COMMENT = "# put the next two lines in quorate.toml, then restart each node"
_DAY_S = 86_400
_SHOW_FAILURES_COMMAND = "crm status"
_SHOWN_NODES_MAX = 4  # commands are shown for this many nodes; those for the others are similar

# Agents for BMCs. Each BMC belongs to one machine and depends on that machine's power supply.
SINGLE_HOST_BMC_AGENTS = frozenset(
    f"fence_{name}"
    for name in (
        "amt",
        "amt_ws",
        "idrac",
        "ilo",
        "ilo2",
        "ilo3",
        "ilo3_ssh",
        "ilo4",
        "ilo4_ssh",
        "ilo5",
        "ilo5_ssh",
        "ilo_ssh",
        "imm",
        "ipmilan",
        "ipmilanplus",
        "redfish",
        "rsa",
        "rsb",
    )
)
_BMC_AGENTS = SINGLE_HOST_BMC_AGENTS | {
    "fence_alom",
    "fence_drac",
    "fence_drac5",
    "fence_ilo_mp",
    "fence_irmc",
    "external/ipmi",
}  # not in SINGLE_HOST_BMC_AGENTS, because some of these can control several machines


def fencing_findings(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield all findings about fencing. There are none for a single node, or if the CIB cannot be read."""
    if len(facts.settings.nodes) < 2 or not facts.is_cib_readable:
        return
    if not protection.is_fencing_enabled:
        yield from _check_disabled(facts, protection)
        return
    if not protection.devices:
        yield from _check_no_device(facts, protection)
        return
    assert facts.cib is not None
    unfenceable = unfenceable_nodes(facts.cib, facts.now, has_watchdogs=protection.watchdog_wait_ms > 0)
    yield from _nodes_without_device(facts.cib, unfenceable, protection)
    yield from _check_bmcs(facts, protection)
    for text in option_findings(facts.cib, facts.now):
        yield Finding(
            code="fencing-options",
            severity=Severity.WARNING,
            problem=as_sentence(text),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.correct"),
            remedy_lines=("crm configure edit",),
        )
    yield from _stopped_devices(facts, protection)
    yield from _check_fence_history(
        facts,
        {unfenceable_node.node for unfenceable_node in unfenceable},
        both_may_continue=protection.both_may_continue,
    )
    yield from fencing_delay_findings(facts, protection)


def _check_no_device(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield a finding for a cluster that has fencing enabled but no fence device, unless its watchdogs can fence.

    The usual remedy is to configure devices. If `stonith-watchdog-timeout` is set and watchdogs would be enough, the
    remedy is to complete the watchdog setup instead.
    """
    if facts.options.watchdog_wait_ms and not protection.both_may_continue:
        return  # the watchdogs are the fence device; the module `promises` reports nodes that have none
    if protection.has_watchdogs and facts.options.stonith_watchdog_timeout_ms <= 0:
        return  # likewise; the cluster sets have-watchdog itself
    if facts.cib is not None and (disabled_ids := tuple(device.id for device in disabled_devices(facts.cib))):
        targets = [node.name for node in facts.settings.nodes if disabled_devices_for(facts.cib, node.name)]
        yield Finding(
            code="no-fencing",
            severity=Severity.UNSAFE,
            problem=say("remedies.all-devices-disabled", devices=disabled_ids),
            location=CONFIGURATION_LOCATION,
            remedy=say("remedies.enable-devices", devices=disabled_ids),
            remedy_lines=(_start_command(disabled_ids),),
            explains=on_nodes(Condition.DEVICE_DISABLED, targets),
        )
        return
    remedy = say(
        "doctor.configure-devices" if facts.running_cluster is not None else "doctor.configure-devices-later",
        instead="",
    )
    lines = example_device_commands(facts.settings)
    if facts.cib is not None and facts.options.stonith_watchdog_timeout_ms > 0 and not protection.both_may_continue:
        remedy = say("doctor.say-have-watchdog")
        lines = ("crm configure property have-watchdog=true",)
        if not facts.settings.watchdog.device:
            remedy = say("doctor.name-and-say-have-watchdog")
            lines = (*WATCHDOG_SETTINGS_LINES, *lines)
    elif not protection.has_promises:
        remedy, lines = say("harmless.or-without-device", remedy=remedy), (*lines, *_lines_without_device(facts))
    if facts.options.have_watchdog:
        problem = say("doctor.no-fencing-by-watchdog")
    elif names := _services_beside_harmless(facts):
        problem = say("harmless.no-fencing", names=names)
    else:
        problem = say("doctor.no-fencing")
    yield Finding(
        code="no-fencing",
        severity=Severity.UNSAFE,
        problem=problem,
        explains=() if facts.options.have_watchdog else on_nodes(Condition.STARTS_NOTHING, [facts.settings.node]),
        location=CONFIGURATION_LOCATION,
        remedy=remedy,
        remedy_lines=lines,
    )


def _services_beside_harmless(facts: DoctorFacts) -> tuple[str, ...]:
    """Return the services that need fencing, if there are also some that do not. Otherwise return nothing."""
    cib = facts.cib
    if cib is None or not (exempt_ids := unfenced_ids(facts)):
        return ()
    names = (
        primitive.get("id", "") for primitive in all_primitives(cib) if agent_spec_of(cib, primitive)[0] != "stonith"
    )
    return tuple(name for name in names if name not in exempt_ids)


def _lines_without_device(facts: DoctorFacts) -> tuple[str, ...]:
    """Return the lines for the two ways to fail over without a fence device."""
    settings = facts.settings
    needs_arbiter = len(settings.nodes) == 2 and all(arbiter.nature is not Nature.VOTE for arbiter in settings.arbiters)
    return (
        "# or, for a service without data (add `meta overlap=harmless` when you create one):",
        "crm resource meta SERVICE set overlap harmless",
        "# or, for data:",
        *(() if settings.watchdog.device else (_EDIT_AND_RESTART_COMMENT, *WATCHDOG_SETTINGS_LINES)),
        *((ADD_LOCK_ARBITER_COMMAND,) if needs_arbiter else ()),
        *(() if facts.options.stonith_enabled else (_use_watchdogs_command(facts),)),
    )


def _watchdog_lines(facts: DoctorFacts) -> tuple[str, ...]:
    """Return the lines that configure a watchdog. It is a setting of each machine, so no command changes it."""
    return (*(() if facts.running_cluster is None else (_EDIT_AND_RESTART_COMMENT,)), *WATCHDOG_SETTINGS_LINES)


def _start_command(devices: Sequence[str]) -> str:
    return f"crm resource start {' '.join(devices)}"


def _use_watchdogs_command(facts: DoctorFacts) -> str:
    return f"crm configure property have-watchdog=true {effective_option_name(facts.cib, 'stonith-enabled')}=true"


def _check_disabled(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield the finding for `stonith-enabled=false`, if there is one.

    If the nodes promise to self-fence, disabled fencing is safe, but leaves a failed stop blocked. Otherwise
    it is unsafe. The remedy is to enable fencing, after configuring devices if none can stop a node. If a stop has
    failed, the operator is sent to that failure first, because enabling fencing would fence its node at once.
    """
    watchdog = facts.settings.watchdog.device
    if protection.has_promises and watchdog:
        has_failed_stop = facts.cib is not None and _has_failed_stop(facts.cib)
        yield Finding(
            code="watchdog-not-fencing",
            severity=Severity.ADVICE,
            problem=say("doctor.watchdog-not-fencing"),
            location=CONFIGURATION_LOCATION,
            remedy=say("doctor.switch-on-later", command=_SHOW_FAILURES_COMMAND)
            if has_failed_stop
            else say("doctor.fence-by-watchdog"),
            remedy_lines=(_use_watchdogs_command(facts),),
        )
        return
    if protection.has_promises:
        yield Finding(
            code="no-watchdog",
            severity=Severity.WARNING,
            problem=say("doctor.no-watchdog"),
            location="quorate.toml",
            remedy=say("doctor.give-watchdogs"),
            remedy_lines=WATCHDOG_SETTINGS_LINES,
        )
        return
    enable_command = f"crm configure property {effective_option_name(facts.cib, 'stonith-enabled')}=true"
    lines: tuple[str, ...]
    description = say("doctor.fencing-disabled")
    accept_hint: LocalizedText = ""
    if facts.options.two_nodes_without_defence == REFUSED:
        description = say("doctor.fencing-disabled-refused")
        # the cluster option by which an operator accepts two nodes without split-brain protection
        accept_hint = say("doctor.or-accept", option=TWO_NODE_DEFENCE_OPTION, value=ACCEPTED)
    elif len(facts.settings.nodes) > 2 and not watchdog and not protection.has_voting_arbiter:
        description = say("doctor.quorum-only", nodes=tuple(node.name for node in facts.settings.nodes))
    cib = facts.cib
    if cib is not None and any(can_stop_node(protection.devices, cib, node.name) for node in facts.settings.nodes):
        remedy, lines = say("doctor.switch-on", accept=accept_hint), (enable_command,)
        if _has_failed_stop(cib):
            remedy, lines = (
                say("doctor.switch-on-later", command=_SHOW_FAILURES_COMMAND),
                (_SHOW_FAILURES_COMMAND, enable_command),
            )
    elif (
        cib is not None
        and not _has_failed_stop(cib)
        and (disabled_ids := tuple(device.id for device in disabled_devices(cib)))
    ):
        remedy = say("remedies.enable-devices-and-fencing", devices=disabled_ids)
        lines = (_start_command(disabled_ids), enable_command)
    else:
        remedy, lines = (
            say("harmless.or-without-device", remedy=say("doctor.configure-and-switch-on", accept=accept_hint)),
            (*example_device_commands(facts.settings), enable_command, *_lines_without_device(facts)),
        )
    if names := _services_beside_harmless(facts):
        description = say("harmless.only-concerns", problem=description, names=names)
    yield Finding(
        code="fencing-disabled",
        severity=Severity.UNSAFE,
        problem=description,
        explains=on_nodes(Condition.STARTS_NOTHING, [facts.settings.node] if accept_hint else ()),
        location=CONFIGURATION_LOCATION,
        remedy=remedy,
        remedy_lines=lines,
    )


def _has_failed_stop(cib: Cib) -> bool:
    """Return whether the history has a failed stop. If fencing were enabled, that node would be fenced immediately."""
    stops = (record for record in cib.status.iter("lrm_rsc_op") if record.get("operation") == "stop")
    return any(record.get("rc-code") not in ("0", "7", "193") for record in stops)


def example_device_commands(settings: Settings) -> tuple[str, ...]:
    """Return example commands that configure fence devices.

    They have placeholders for the user to fill in, unless an arbiter (a shared disk or a witness server) can fence;
    then they are complete.
    """
    arbiter_by_kind = {arbiter.kind: arbiter for arbiter in settings.arbiters}
    if "disk" in arbiter_by_kind and settings.watchdog.device:
        return ("crm configure primitive fence-disk stonith:fence_quorate_disk op monitor interval=60s",)
    if "witness" in arbiter_by_kind:
        witness = arbiter_by_kind["witness"]
        ca = witness.option("server_ca")
        parameters = f"url={witness.option('url')} cluster={settings.cluster} token_file={witness.option('token_file')}"
        parameters += f" server_ca={ca}" if ca else ""
        return (
            f"crm configure primitive fence-witness stonith:fence_quorate_witness params {parameters} op monitor interval=60s",
        )
    shown_nodes = settings.nodes[:_SHOWN_NODES_MAX]
    lines = [
        f"crm configure primitive fence-{node.name} stonith:fence_ipmilan params ip=ITS-BMC username=USER password=SECRET "
        f"lanplus=1 pcmk_host_list={node.name} op monitor interval=60s"
        for node in shown_nodes
    ]
    return (*lines, *(("# ... and so on for the other nodes",) if len(settings.nodes) > len(shown_nodes) else ()))


def _nodes_without_device(
    cib: Cib, unfenceable: Sequence[UnfenceableNode], protection: SplitBrainProtection
) -> Iterator[Finding]:
    for unfenceable_node in unfenceable:
        disabled_ids = disabled_devices_for(cib, unfenceable_node.node)
        yield Finding(
            code="node-without-device",
            severity=Severity.WARNING if protection.has_promises else Severity.UNSAFE,
            problem=say(
                "doctor.node-only-self-fences" if protection.has_promises else "doctor.node-without-device",
                node=unfenceable_node.node,
                why=say("remedies.devices-disabled", devices=disabled_ids) if disabled_ids else unfenceable_node.reason,
            ),
            location=CONFIGURATION_LOCATION,
            remedy=say("remedies.enable-devices", devices=disabled_ids)
            if disabled_ids
            else as_sentence(unfenceable_node.remedy),
            remedy_lines=(_start_command(disabled_ids),) if disabled_ids else unfenceable_node.commands,
            explains=on_nodes(Condition.DEVICE_DISABLED, [unfenceable_node.node] if disabled_ids else ()),
        )


def _check_bmcs(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield the findings about devices that control only one machine, and about nodes that have only such devices.

    If such a device is configured for several nodes, fencing any of them powers off that one machine. The intended
    target would then wrongly count as off.
    """
    names = [node.name for node in facts.settings.nodes]
    for device in protection.devices:
        targets = [subject for subject in names if subject in device.hosts]
        if len(targets) > 1 and is_single_target(device):
            description, remedy = "doctor.device-for-several", "doctor.name-its-node-and-others"
        elif device.agent in SINGLE_HOST_BMC_AGENTS and not device.hosts and "pcmk_host_check" not in device.options:
            description, remedy = "doctor.device-for-anybody", "doctor.name-its-node"
        else:
            continue
        subject = f"crm resource param {device.id}"  # the start of each command about this device
        unmap_commands = (f"{subject} delete pcmk_host_map",) if "pcmk_host_map" in device.options else ()
        yield Finding(
            code="device-for-anybody",
            severity=Severity.UNSAFE,
            problem=say(description, device=device.id, agent=device.agent, nodes=tuple(targets)),
            location=location_in_configuration(device.id),
            remedy=say(remedy),
            remedy_lines=(*unmap_commands, f"{subject} set pcmk_host_list NODE"),
        )
    if (bmc_only_nodes := nodes_with_only_bmcs(facts, protection)) and not protection.has_promises:
        needs_arbiter = len(names) == 2 and not protection.has_voting_arbiter
        yield Finding(
            code="shared-power",
            severity=Severity.ADVICE,
            problem=say("doctor.shared-power", nodes=bmc_only_nodes),
            location=CONFIGURATION_LOCATION,
            remedy=say(
                "doctor.add-watchdog-and-arbiter" if needs_arbiter else "doctor.add-watchdog",
                other=say("doctor.add-second-way"),
            ),
            remedy_lines=(
                *(() if facts.settings.watchdog.device else _watchdog_lines(facts)),
                *(lock_arbiter_lines(facts) if needs_arbiter else ()),
                *(() if protection.no_quorum_policy in ("stop", "suicide") else (SET_POLICY_STOP_COMMAND,)),
            ),
        )


def nodes_with_only_bmcs(facts: DoctorFacts, protection: SplitBrainProtection) -> tuple[str, ...]:
    """Return the nodes that cannot be fenced once they have lost their power."""
    return tuple(node.name for node in facts.settings.nodes if _has_only_bmcs(facts, node.name, protection.devices))


def is_single_target(device: FenceDevice) -> bool:
    """Return whether a device always fences the same machine, whichever node is the target.

    That is so if its agent talks to one machine's BMC, or if its configuration has a fixed `port` or `plug`.
    """
    if device.options.get("pcmk_host_argument", "none") != "none":
        return False
    if device.agent in SINGLE_HOST_BMC_AGENTS and not is_true(device.parameters.get("port_as_ip")):
        return True
    return device.agent.startswith("fence_") and not {"port", "plug"}.isdisjoint(device.parameters)


def _has_only_bmcs(facts: DoctorFacts, node: str, devices: Sequence[FenceDevice]) -> bool:
    assert facts.cib is not None
    levels = ways_to_fence(facts.cib, node, devices)
    return bool(levels) and all(any(device.agent in _BMC_AGENTS for device in level) for level in levels)


def _stopped_devices(facts: DoctorFacts, protection: SplitBrainProtection) -> Iterator[Finding]:
    """Yield a finding for each fence device that is not started on any node, usually because its monitor fails.

    If each of a node's fencing levels includes a stopped device, the node cannot be fenced. Its devices are then
    *critical*, and their findings are more severe.
    """
    if (
        facts.running_cluster is None
        or not facts.running_cluster.status.quorate
        or facts.cib is None
        or facts.is_planned  # the configuration is only proposed, so its devices cannot have started yet
    ):
        return
    cib, devices, has_watchdogs = facts.cib, protection.devices, protection.watchdog_wait_ms > 0
    if all(
        is_true(node_attributes(cib, node.name).get("standby"))
        for node in facts.running_cluster.status.nodes
        if node.in_view
    ):
        return  # all nodes are in standby, so nothing is started; that is reported separately
    stopped_ids = {
        device.id
        for device in devices
        if not nodes_running_device(cib, device.id) and not is_device_starting(cib, device.id)
    }
    if facts.options.maintenance_mode:  # nothing is started after a boot either; that is reported separately
        nodes = facts.settings.nodes
        stopped_ids = {name for name in stopped_ids if any(describe_failure(cib, node.name, name) for node in nodes)}
    levels_by_node = [
        ways_to_fence(cib, node.name, devices, has_watchdogs=has_watchdogs) for node in facts.settings.nodes
    ]
    critical_ids = {
        device.id
        for levels in levels_by_node
        if not any(stopped_ids.isdisjoint(level_device.id for level_device in level) for level in levels)
        for level in levels
        for device in level
    }
    for device in devices:
        if device.id in stopped_ids:
            yield Finding(
                code="device-stopped",
                severity=Severity.UNSAFE
                if device.id in critical_ids and not protection.has_promises
                else Severity.WARNING,
                problem=say("doctor.device-stopped", device=device.id),
                location=location_in_configuration(device.id),
                remedy=say("doctor.see-why-stopped"),
                remedy_lines=(f"quorate explain {device.id}", f"crm resource cleanup {device.id}"),
            )


def _check_fence_history(
    facts: DoctorFacts, unfenceable: Collection[str], *, both_may_continue: bool
) -> Iterator[Finding]:
    """Yield the findings for nodes whose fencing failed, last worked long ago, or was never tested.

    The nodes in `unfenceable` have no device, so they are not reported as untested. `both_may_continue` says that a
    split leads to a fence race, which changes the wording of that finding.
    """
    if facts.fencing_attempts is None:
        return
    untested_nodes, stale_tests, failed_fencings = [], [], []
    history = _merge_cluster_history(facts, facts.fencing_attempts)
    nodes = facts.running_cluster.status.nodes if facts.running_cluster is not None else ()
    # In a degraded cluster no test is suggested, because too few nodes are left to take over.
    is_degraded = not all(node.in_view for node in nodes)  # `in_view`: the node is in the current membership
    for node in (node.name for node in facts.settings.nodes):
        attempts = history.get(node, FencingAttempts())
        if attempts.failed_at > attempts.succeeded_at:
            failed_fencings.append((node, attempts.failure_reason))
        elif not attempts.succeeded_at:
            untested_nodes += [node] if node not in unfenceable else []
        elif facts.now - attempts.succeeded_at > FENCING_TEST_AGE_DAYS_MAX * _DAY_S:
            stale_tests.append((node, (facts.now - attempts.succeeded_at) // _DAY_S))
    for node, stored_reason in failed_fencings:
        reason = explain_fencing_failure(stored_reason)
        may_work = reason != stored_reason or _has_booted_since(facts, node)  # An executor can be lost by chance.
        yield Finding(
            code="fencing-failed",
            severity=Severity.WARNING if may_work else Severity.UNSAFE,
            problem=say("doctor.fencing-failed-why" if reason else "doctor.fencing-failed", node=node, why=reason),
            location=node,
            remedy=say("doctor.mend-device-later" if is_degraded else "doctor.mend-device", node=node),
            remedy_lines=_query_commands(facts, node),
            results_from=on_nodes(Condition.UNFENCED, [node]),
        )
    if any({*facts.unasked_nodes} - {node} for node in untested_nodes):  # Only the survivors record a fencing.
        yield Finding(
            code="fencing-untested",
            severity=Severity.WARNING,
            problem=say("doctor.fencing-unknown", nodes=tuple(untested_nodes), others=facts.unasked_nodes),
            location=say("doctor.nodes", nodes=tuple(untested_nodes)),
            remedy=say("doctor.ask-all-nodes"),
            remedy_lines=() if is_degraded else _test_commands(untested_nodes),
        )
    elif untested_nodes:
        yield Finding(
            code="fencing-untested",
            severity=Severity.WARNING,
            problem=say(
                "doctor.fencing-untested-race" if both_may_continue else "doctor.fencing-untested",
                nodes=tuple(untested_nodes),
            ),
            location=say("doctor.nodes", nodes=tuple(untested_nodes)),
            remedy=say("doctor.try-fencing-later" if is_degraded else "doctor.try-fencing"),
            remedy_lines=() if is_degraded else _test_commands(untested_nodes),
        )
    if stale_tests:
        days = max(days for _, days in stale_tests)
        names = [node for node, _ in stale_tests]
        yield Finding(
            code="fencing-test-old",
            severity=Severity.ADVICE,
            problem=say("doctor.fencing-test-old", nodes=tuple(names), days=days),
            location=say("doctor.nodes", nodes=tuple(names)),
            remedy=say("doctor.try-fencing-later" if is_degraded else "doctor.try-fencing-again"),
            remedy_lines=() if is_degraded else _test_commands(names),
        )


def _merge_cluster_history(
    facts: DoctorFacts, attempts_by_node: Mapping[str, FencingAttempts]
) -> Mapping[str, FencingAttempts]:
    """Add the cluster's fencing history to `attempts_by_node`.

    `attempts_by_node` comes from a file on each node that has executed a fencing. It lacks the attempts of nodes that
    are offline.
    """
    for fence in facts.running_cluster.status.fences if facts.running_cluster is not None else ():
        recorded_attempts = attempts_by_node.get(fence.target, FencingAttempts())
        is_executor_lost = explain_fencing_failure(fence.reason) != fence.reason  # Such a result names no device.
        if (
            not (fence.device or is_executor_lost)
            or fence.device in _PSEUDO_DEVICES
            or fence.action not in ("off", "reboot")
        ):
            continue
        if fence.state == "success" and fence.ended_at > recorded_attempts.succeeded_at + _SAME_EVENT_S:
            attempts_by_node = merge_attempts(
                attempts_by_node, fence.target, FencingAttempts(succeeded_at=fence.ended_at, device=fence.device)
            )
        elif fence.state == "failed" and fence.ended_at > recorded_attempts.failed_at + _SAME_EVENT_S:
            attempts_by_node = merge_attempts(
                attempts_by_node, fence.target, FencingAttempts(failed_at=fence.ended_at, failure_reason=fence.reason)
            )
    return attempts_by_node


def _has_booted_since(facts: DoctorFacts, node: str) -> bool:
    """Return whether a node has booted since its last failed fencing. If so, the fencing may have worked after all.

    `next_loss.find_unfenceable_service_nodes` uses the same test.
    """
    reply = facts.running_cluster.status if facts.running_cluster is not None else None
    failed_fencings = (
        [
            fence
            for fence in reply.fences
            if fence.target == node and fence.state == "failed" and fence.device != MANUAL_DEVICE
        ]
        if reply is not None
        else []
    )
    boot_ids = {member.name: member.boot_id for member in reply.nodes} if reply is not None else {}
    return bool(failed_fencings) and failed_fencings[-1].boot_id != boot_ids.get(node)


def _query_commands(facts: DoctorFacts, node: str) -> tuple[str, ...]:
    """Return commands that check whether the node's fence devices answer, without fencing anything."""
    levels = ways_to_fence(facts.cib, node, read_devices(facts.cib)) if facts.cib is not None else ()
    return tuple(dict.fromkeys(f"stonith_admin --query {device.id}" for level in levels for device in level))


def _test_commands(nodes: Sequence[str]) -> tuple[str, ...]:
    return tuple(f"stonith_admin --reboot {node}" for node in nodes)
