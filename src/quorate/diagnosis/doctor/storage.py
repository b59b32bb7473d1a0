"""The findings of `quorate doctor` about dual-controller storage: configuration mistakes that break a takeover or lose
data during one.

Terms:
- storage set: a RAID set with its volumes. Its *home* is its preferred controller node.
- claim: a resource that holds one controller's disks. It moves to the partner when that controller dies.
- export ("front" in message codes): the resource that exports a volume. During a takeover it holds back the clients'
  requests, for at most `hold_limit`.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.meta import find_meta
from quorate.model.cib.resolved import resolve_resource, resolved
from quorate.model.dates.time import parse_interval_ms
from quorate.model.sentences import say
from quorate.model.storage.storage_health import degraded_reason
from quorate.model.storage.storage_sets import (
    ETHMONITOR_AGENT,
    FILESYSTEM_AGENT,
    NFS_EXPORT_AGENT,
    NFS_STATE_AGENT,
    IscsiVolume,
    MonitoredPort,
    StorageLayout,
    storage_of,
)
from quorate.model.values import is_true, parse_digits, score_or_zero

from .facts import DoctorFacts, MachineProblem
from .findings import CONFIGURATION_LOCATION, Finding, Severity, location_in_configuration

CLIENT_TIMEOUT_MS = 30_000  # a client's SCSI layer gives up on a request after this time, unless configured otherwise
PORT_DOWN_DETECTION_MS_MAX = 5_000  # the longest acceptable time to detect that a network port is down
SYSTEM_FILE_CODES = (  # problems in a node's system files; they matter only if there is a storage set
    "storage-lvm-filter",
    "storage-lvm-owner",
    "storage-udev-rules",
    "storage-assembled-at-boot",
    "storage-reservations",
)
_EXPORT_CODES = {"storage-udev-rules", "storage-reservations"}  # these matter only if volumes are exported
CODES = (
    "storage-not-whole",  # the set is degraded
    "storage-no-home",
    "storage-no-claim",
    "storage-claim-stays",  # stickiness keeps a claim from returning to its controller
    "storage-order",
    "storage-no-notify",
    "storage-port-slow",
    "storage-hold-long",  # `hold_limit` is not below the clients' timeout
    *SYSTEM_FILE_CODES,
    "storage-reservations-offered",  # an exported volume accepts SCSI reservations
    "storage-reservations-used",
)


def without_irrelevant_problems(facts: DoctorFacts) -> DoctorFacts:
    """Return the facts without the file problems that do not matter in this cluster."""
    sets = storage_of(facts.cib.root).sets if facts.cib is not None else ()
    irrelevant_codes = (
        set(SYSTEM_FILE_CODES)
        if not sets
        else set()
        if any(storage_set.volumes for storage_set in sets)
        else _EXPORT_CODES
    )

    def filter_problems(problems: tuple[MachineProblem, ...]) -> tuple[MachineProblem, ...]:
        return tuple(problem for problem in problems if problem.code not in irrelevant_codes)

    running = facts.running_cluster
    if running is not None:
        peers = {
            name: msgspec.structs.replace(peer, problems=filter_problems(peer.problems))
            for name, peer in running.peers.items()
        }
        running = msgspec.structs.replace(running, peers=peers)
    machine = msgspec.structs.replace(facts.machine, problems=filter_problems(facts.machine.problems))
    return msgspec.structs.replace(facts, machine=machine, running_cluster=running)


def findings(facts: DoctorFacts) -> Iterator[Finding]:
    storage = storage_of(facts.cib.root) if facts.cib is not None else StorageLayout()
    if facts.cib is None or not storage.sets:
        return
    yield from _check_degraded(facts.cib, storage)
    yield from _check_homes(storage)
    yield from _check_claims(facts, facts.cib, storage)
    yield from _check_orders(facts.cib, storage)
    for volume in (volume for storage_set in storage.sets for volume in storage_set.volumes):
        yield from _check_export(facts.cib, volume)
    for port in {port.attribute: port for storage_set in storage.sets for port in storage_set.ports}.values():
        yield from _check_port(facts.cib, port)


def _check_degraded(cib: Cib, storage: StorageLayout) -> Iterator[Finding]:
    for storage_set in storage.sets:
        if reason := degraded_reason(cib.root, storage_set.resource):
            yield Finding(
                code="storage-not-whole",
                severity=Severity.WARNING,
                problem=say("storage.not-whole", why=reason),
                location=storage_set.resource,
                remedy=say("storage.mend"),
                remedy_lines=("quorate storage status",),
            )


def _check_homes(storage: StorageLayout) -> Iterator[Finding]:
    for storage_set in storage.sets:
        if not storage_set.home_node:
            yield Finding(
                code="storage-no-home",
                severity=Severity.WARNING,
                problem=say("doctor.set-without-home", name=storage_set.name),
                location=location_in_configuration(storage_set.resource),
                remedy=say("doctor.give-home"),
                remedy_lines=(
                    f"crm configure location {storage_set.resource}-home {storage_set.resource} 100: CONTROLLER",
                ),
            )


def _check_claims(facts: DoctorFacts, cib: Cib, storage: StorageLayout) -> Iterator[Finding]:
    for node in (node.name for node in facts.settings.nodes):
        claim = storage.disk_claim_resources.get(node)
        if claim is None:
            yield Finding(
                code="storage-no-claim",
                severity=Severity.WARNING,
                problem=say("doctor.no-claim", node=node),
                location=CONFIGURATION_LOCATION,
                remedy=say("doctor.add-claim"),
                remedy_lines=(
                    f"crm configure primitive claim-{node} ocf:heartbeat:makeRAID params controller={node} op monitor interval=10s "
                    "op start timeout=60s op stop timeout=60s meta resource-stickiness=0",
                    f"crm configure location claim-{node}-home claim-{node} 100: {node}",
                ),
            )
        elif (stickiness := _stickiness(cib, claim)) >= (home_score := _home_score(cib, claim, node)):
            yield Finding(
                code="storage-claim-stays",
                severity=Severity.WARNING,
                problem=say("doctor.claim-stays", claim=claim, node=node, stays=stickiness, home=home_score),
                location=location_in_configuration(claim),
                remedy=say("doctor.let-claim-go-home"),
                remedy_lines=(f"crm resource meta {claim} set resource-stickiness 0",),
            )


def _stickiness(cib: Cib, resource: str) -> int:
    return score_or_zero(find_meta(cib, resource, "resource-stickiness") or "0")


def _parameters(cib: Cib, resource: str) -> dict[str, str]:
    definition = resolved(cib).find(resource)
    return {} if definition is None else definition.parameters()


def _home_score(cib: Cib, resource: str, node: str) -> int:
    constraints = cib.section("constraints")
    locations = [
        location
        for location in (constraints if constraints is not None else ())
        if (location.get("rsc"), location.get("node")) == (resource, node)
    ]
    return max((score_or_zero(location.get("score") or "0") for location in locations), default=0)


def _check_orders(cib: Cib, storage: StorageLayout) -> Iterator[Finding]:
    claims, sets = set(storage.disk_claim_resources.values()), {storage_set.resource for storage_set in storage.sets}
    constraints = cib.section("constraints")
    for order in constraints.iterchildren("rsc_order") if constraints is not None else ():
        first, then = order.get("first") or "", order.get("then") or ""
        if (
            first in claims
            and then in sets
            and (order.get("kind") or "Mandatory") != "Optional"
            and order.get("score") != "0"
        ):
            id = order.get("id", "")
            yield Finding(
                code="storage-order",
                severity=Severity.WARNING,
                problem=say("doctor.order-restarts-set", name=id, first=first, then=then),
                location=location_in_configuration(id),
                remedy=say("doctor.make-optional"),
                remedy_lines=(f"crm configure delete {id}", f"crm configure order {id} Optional: {first} {then}"),
            )


def _check_export(cib: Cib, volume: IscsiVolume) -> Iterator[Finding]:
    if not any(is_true(find_meta(cib, name, "notify"), False) for name in (volume.export_resource, volume.clone)):
        yield Finding(
            code="storage-no-notify",
            severity=Severity.UNSAFE,
            problem=say("doctor.front-without-notify", name=volume.clone or volume.export_resource),
            location=location_in_configuration(volume.clone or volume.export_resource),
            remedy=say("doctor.set-notify"),
            remedy_lines=(f"crm resource meta {volume.clone or volume.export_resource} set notify true",),
        )
    limit_ms = parse_interval_ms(_parameters(cib, volume.export_resource).get("hold_limit"), 0) or 0
    if limit_ms >= CLIENT_TIMEOUT_MS:
        yield Finding(
            code="storage-hold-long",
            severity=Severity.WARNING,
            problem=say(
                "doctor.hold-long", name=volume.export_resource, limit_ms=limit_ms, client_ms=CLIENT_TIMEOUT_MS
            ),
            location=location_in_configuration(volume.export_resource),
            remedy=say("doctor.shorten-hold"),
            remedy_lines=(f"crm resource param {volume.export_resource} set hold_limit 20",),
        )


def _check_port(cib: Cib, port: MonitoredPort) -> Iterator[Finding]:
    """Yield a finding if the ethmonitor agent retries too long before it reports a port as down. The `NetworkPort`
    agent waits deliberately and is not checked.
    """
    element = cib.find_id(port.monitor)
    if element is None or resolved(cib).resource(element).agent_type != ETHMONITOR_AGENT:
        return
    parameters = _parameters(cib, port.monitor)
    repeat_count, repeat_interval = parameters.get("repeat_count", ""), parameters.get("repeat_interval", "")
    detection_ms = (
        ((parse_digits(repeat_count) if repeat_count.isdecimal() else 5) - 1)
        * (parse_digits(repeat_interval) if repeat_interval.isdecimal() else 10)
        * 1000
    )  # 5 and 10 are the agent's defaults
    if detection_ms > PORT_DOWN_DETECTION_MS_MAX:
        yield Finding(
            code="storage-port-slow",
            severity=Severity.WARNING,
            problem=say("doctor.port-slow", monitor=port.monitor, port=port.interface, patience_ms=detection_ms),
            location=location_in_configuration(port.monitor),
            remedy=say("doctor.look-twice"),
            remedy_lines=tuple(
                f"crm resource param {port.monitor} set {name} {value}"
                for name, value in (("repeat_count", 2), ("repeat_interval", 1))
            ),
        )


# The finding for a storage set that serves files by NFS without an NfsClients resource. Without that resource, nothing
# releases the open files and locks that the NFS server holds for its clients, so the set cannot move.

NFS_CLIENTS_CODE = "storage-nfs-clients"
# agent types: an NFS export, a mount, and NfsClients
_EXPORT_AGENT, _MOUNT_AGENT, _NFS_CLIENTS_AGENT = NFS_EXPORT_AGENT, FILESYSTEM_AGENT, NFS_STATE_AGENT


def nfs_export_findings(facts: DoctorFacts) -> Iterator[Finding]:
    if facts.cib is None or not storage_of(facts.cib.root).sets:
        return
    nodes = "-".join(sorted(node.name for node in facts.settings.nodes))
    for group in facts.cib.root.iterfind("configuration/resources//group"):
        exports, mounts = _members_of_type(group, _EXPORT_AGENT), _members_of_type(group, _MOUNT_AGENT)
        if not exports or not mounts or _members_of_type(group, _NFS_CLIENTS_AGENT):
            continue
        id, name = group.get("id", ""), f"clients-{group.get('id', '')}"
        directories = " ".join(
            directory
            for mount in mounts
            if (directory := resolved(facts.cib).resource(mount).parameters().get("directory", ""))
        )
        yield Finding(
            code=NFS_CLIENTS_CODE,
            severity=Severity.WARNING,
            problem=say("storage.files-stay", group=id),
            location=location_in_configuration(id),
            remedy=say("storage.add-clients"),
            remedy_lines=(
                f'crm configure primitive {name} ocf:quorate:NfsClients params directories="{directories}" server={nodes[:64]} '
                "op monitor interval=5s timeout=60s op start timeout=120s op stop timeout=120s",
                f"crm configure modgroup {id} add {name} before {exports[0].get('id', '')}",
            ),
        )


def _members_of_type(group: Element, agent_type: str) -> list[Element]:
    return [
        primitive
        for primitive in group.iterchildren("primitive")
        if resolve_resource(primitive).agent_type == agent_type
    ]
