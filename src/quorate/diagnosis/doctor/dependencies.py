"""The health checks of `quorate doctor` for the dependencies of services.

It reports services that depend on a fence device, services that may start before the file system with their data, and
databases whose data does not move with them in a failover.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import pairwise
from posixpath import normpath

import msgspec

from quorate.model.agents.kinds import (
    DATABASE_AGENTS,
    DATABASE_UNITS,
    STORAGE_AGENTS,
    is_database_agent,
    unit_base_name,
)
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.start_order import primitives_in, start_successors
from quorate.model.sentences import say

from .facts import DoctorFacts
from .findings import Finding, Severity, location_in_configuration
from .primitives import agent_spec_of, all_primitives, parameters_of, top_level_id_of

CODES = ("bound-to-device", "starts-before-disk")
_MOUNT_AGENT = "Filesystem"


class DeviceDependency(msgspec.Struct, frozen=True, kw_only=True):
    """A constraint or group that lets a service run only where, or only after, a fence device runs."""

    source_id: str  # id of the constraint or group
    service: str
    device: str


class StartBeforeMount(msgspec.Struct, frozen=True, kw_only=True):
    """A service that may start before its file system is mounted.

    The service uses `path`, which `mount_resource` mounts, but no ordering makes it wait for that resource.
    """

    service: str
    mount_resource: str
    path: str


def dependency_findings(facts: DoctorFacts) -> Iterator[Finding]:
    if facts.cib is None:
        return
    for dependency in device_dependencies(facts.cib):
        yield Finding(
            code="bound-to-device",
            severity=Severity.WARNING,
            problem=say("advice.bound-to-device", service=dependency.service, device=dependency.device),
            location=location_in_configuration(dependency.source_id),
            remedy=say("advice.unbind"),
            remedy_lines=(f"crm configure delete {dependency.source_id}",)
            if _is_constraint(facts.cib, dependency.source_id)
            else ("crm configure edit",),
        )
    for early_start in find_early_starts(facts.cib):
        first_resource, then_resource = (
            top_level_id_of(facts.cib, early_start.mount_resource),
            top_level_id_of(facts.cib, early_start.service),
        )
        order = f"crm configure order {first_resource}-then-{then_resource} Mandatory: {first_resource} {then_resource}"
        yield Finding(
            code="starts-before-disk",
            severity=Severity.WARNING,
            problem=say(
                "advice.starts-before-disk",
                service=early_start.service,
                path=early_start.path,
                disk=early_start.mount_resource,
            ),
            location=location_in_configuration(early_start.service),
            remedy=say("advice.start-disk-first"),
            remedy_lines=(order,) if first_resource != then_resource else (f"crm configure edit {first_resource}",),
        )


def device_dependencies(cib: Cib) -> tuple[DeviceDependency, ...]:
    """Return each constraint or group that makes a service depend on a fence device, with the first such service and
    device.
    """
    # `agent_spec_of` returns (class, provider, type)
    devices = {
        primitive.get("id", "") for primitive in all_primitives(cib) if agent_spec_of(cib, primitive)[0] == "stonith"
    }
    if not devices:
        return ()
    dependencies = []
    for source_id, dependents, prerequisites in _dependencies(cib):
        service = next((name for top in dependents for name in primitives_in(cib, top) if name not in devices), None)
        device = next((name for top in prerequisites for name in primitives_in(cib, top) if name in devices), None)
        if service is not None and device is not None:
            dependencies.append(DeviceDependency(source_id=source_id, service=service, device=device))
    return tuple({dependency.source_id: dependency for dependency in reversed(dependencies)}.values())[::-1]


def _dependencies(cib: Cib) -> Iterator[tuple[str, Iterable[str], Iterable[str]]]:
    """Yield (constraint or group, dependents, prerequisites) for resources that must run together or in order.

    Within resource sets, the dependency counts in both directions.
    """
    resources = cib.section("resources")
    for group in resources.iter("group") if resources is not None else ():
        members = [primitive.get("id", "") for primitive in group.iterchildren("primitive")]
        yield from ((group.get("id", ""), [later], [earlier]) for earlier, later in pairwise(members))
    constraints = cib.section("constraints")
    for constraint in constraints.iterchildren("rsc_colocation", "rsc_order") if constraints is not None else ():
        name = constraint.get("id", "")
        is_mandatory = constraint.get("kind", "Mandatory") == "Mandatory" if constraint.tag == "rsc_order" else True
        if not is_mandatory or constraint.get("score", "INFINITY").lstrip("+").upper() != "INFINITY":
            continue
        if sets := [reference.get("id", "") for reference in constraint.iterfind("resource_set/resource_ref")]:
            yield name, sets, sets
        elif constraint.tag == "rsc_order":
            yield name, [constraint.get("then", "")], [constraint.get("first", "")]
        else:
            yield name, [constraint.get("rsc", "")], [constraint.get("with-rsc", "")]


def _is_constraint(cib: Cib, name: str) -> bool:
    element = cib.find_id(name)
    return element is not None and element.tag != "group"


def find_early_starts(cib: Cib) -> tuple[StartBeforeMount, ...]:
    """Return the services that may start before the file system with their data.

    For each service, the first such path is reported. A path belongs to the nearest cluster-managed mount point above
    it.
    """
    services = [primitive for primitive in all_primitives(cib) if agent_spec_of(cib, primitive)[0] != "stonith"]
    mounts: dict[str, list[str]] = {}
    for primitive in services:
        if agent_spec_of(cib, primitive)[2] == _MOUNT_AGENT and (
            directory := parameters_of(cib, primitive).get("directory", "")
        ).startswith("/"):
            mounts.setdefault(normpath(directory), []).append(primitive.get("id", ""))
    if not mounts:
        return ()
    successors_by_resource, early_starts = start_successors(cib), []
    for primitive in services:
        name = primitive.get("id", "")
        for path in _paths(cib, primitive):
            disks = _mounting_resources(mounts, path, name)
            if disks and not any(name in all_successors(successors_by_resource, disk) for disk in disks):
                early_starts.append(StartBeforeMount(service=name, mount_resource=disks[0], path=path))
                break
    return tuple(early_starts)


def _paths(cib: Cib, primitive: Element) -> Iterator[str]:
    """Yield the absolute paths in the primitive's parameters."""
    for value in parameters_of(cib, primitive).values():
        if value.startswith("/") and not value.startswith("//") and len(value.split()) == 1:
            yield normpath(value)


def _mounting_resources(mounts: Mapping[str, list[str]], path: str, name: str) -> list[str]:
    """Return the resources that mount the file system of `path`, or nothing if that is the resource `name` itself."""
    directory = path
    while directory != "/":
        if directory in mounts:
            if name not in mounts[directory]:
                return mounts[directory]
            if directory != path:
                return []
        directory = directory.rpartition("/")[0] or "/"
    return []


def all_successors(successors_by_resource: Mapping[str, set[str]], first: str) -> set[str]:
    """Return all resources that are started after `first`, directly or indirectly."""
    successors: set[str] = set()
    pending = [first]
    while pending:
        new_successors = successors_by_resource.get(pending.pop(), set()) - successors
        successors |= new_successors
        pending += new_successors
    return successors


# The finding for a database whose data stays behind: each node has its own files, so different data is served after a
# failover.

LOCAL_DATA_CODE = "data-stays"


def is_database(cib: Cib, primitive: Element) -> bool:
    """Return whether the resource is a database, by the name of its agent or unit."""
    return is_database_agent(agent_spec_of(cib, primitive)[2])


def local_data_findings(facts: DoctorFacts) -> Iterator[Finding]:
    if facts.cib is None or len(facts.settings.nodes) < 2:
        return
    for name in databases_with_local_data(facts.cib, all_primitives(facts.cib)):
        yield Finding(
            code=LOCAL_DATA_CODE,
            severity=Severity.WARNING,
            problem=say("advice.data-stays", service=name),
            location=location_in_configuration(name),
            remedy=say("advice.take-data-along"),
        )


def databases_with_local_data(cib: Cib, primitives: Iterable[Element]) -> tuple[str, ...]:
    """Return the databases among `primitives` whose data would stay behind in a failover.

    Such a database does not depend on any storage resource, such as a Filesystem or DRBD resource.

    Clones and bundles are skipped, because their instances replicate the data themselves.
    """
    uncloned_primitives = [
        primitive
        for primitive in primitives
        if next(primitive.iterancestors("clone", "master", "bundle"), None) is None
    ]
    databases = [
        primitive.get("id", "") for primitive in uncloned_primitives if _is_non_replicating_database(cib, primitive)
    ]
    if not databases:
        return ()
    disks = {
        primitive.get("id", "")
        for primitive in all_primitives(cib)
        if agent_spec_of(cib, primitive)[2] in STORAGE_AGENTS
    }
    return tuple(name for name in databases if disks.isdisjoint(prerequisite_finder(cib)(name)))


def _is_non_replicating_database(cib: Cib, primitive: Element) -> bool:
    standard, _, kind = agent_spec_of(cib, primitive)
    if standard == "ocf":
        return kind in DATABASE_AGENTS
    return standard in ("systemd", "service", "lsb") and unit_base_name(kind) in DATABASE_UNITS


def prerequisite_finder(cib: Cib) -> Callable[[str], set[str]]:
    """Return a function that finds the group members of a primitive, and all that they must run with or after, even
    indirectly.
    """
    required_by_primitive: dict[str, set[str]] = {}
    for _, dependents, required_resources in _dependencies(cib):
        required = {primitive for top in required_resources for primitive in primitives_in(cib, top)}
        for dependent in (primitive for top in dependents for primitive in primitives_in(cib, top)):
            required_by_primitive.setdefault(dependent, set()).update(required)

    def find_prerequisites(name: str) -> set[str]:
        members = {name, *primitives_in(cib, top_level_id_of(cib, name))}
        return members.union(*(all_successors(required_by_primitive, member) for member in members))

    return find_prerequisites
