"""Answers the question of `quorate drill` (a failover rehearsal): could this node start these services?

The question arrives as a `CouldStart` request. For each primitive, this module assembles the parameters and the
environment that its agent would get (a `Candidate`). It bundles the candidates into a `Look`, the description of what
to inspect. A separate program (`host/readiness/look`) runs the checks and returns a `Readiness` report.

The same request lets the agents validate new parameters before a commit (`tools/commands/change_check`).
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import shutil
import socket
from collections.abc import Callable, Mapping
from functools import cache, partial
from pathlib import Path

import msgspec

from quorate.base.checks import programs
from quorate.base.local_time import local_now
from quorate.base.unit_guards import GuardFiles
from quorate.core import effects as fx
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Cluster, Resource
from quorate.core.scheduler.outcome import primitives
from quorate.host.agents.environment import ocf_environment, shared_environment
from quorate.host.agents.plans import find
from quorate.host.agents.settings import AgentSettings
from quorate.host.secrets import SecretError, SecretStore, with_secrets
from quorate.host.services.groups import Groups
from quorate.model import python
from quorate.model.agents import AgentError, parse_metadata
from quorate.model.agents.packaged_units import mount_unit_directory
from quorate.model.agents.programs import NoSuchAgent
from quorate.model.boot import UNIT_CLASSES
from quorate.model.cib import Cib
from quorate.model.masking.agent_output import collect_secrets
from quorate.model.messages import protocol
from quorate.model.readiness import Candidate, CouldStart, Look, PrimitiveReport, Readiness, decode_readiness
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.tools.client import Connection
from quorate.tools.commands.agents import metadata
from quorate.tools.failure import CommandFailed, Exit

from .proposals import validate_proposals

CHECK_TIMEOUT_SECONDS = 240.0
_FILESYSTEM_AGENTS = ("Filesystem",)
# The agents that bring up a virtual IP, with the parameter that holds it.
_VIRTUAL_IP_PARAMETERS = {
    **dict.fromkeys(("IPaddr2", "IPaddr", "SharedAddress", "address", "aws-vpc-move-ip"), "ip"),
    "IPv6addr": "ipv6addr",
}


def could_start(
    request: CouldStart, settings: Settings, store: SecretStore, amend: Callable[[Cib], Cib] = lambda cib: cib
) -> Readiness:
    """Check whether this node could start the services that a drill asks about. Raises CommandFailed.

    `amend` can add resources that are not committed yet.
    """
    with Connection(settings.run_dir, client="quorate drill") as connection:
        status = connection.ask(protocol.StatusQuery(serial=connection.next_serial()), protocol.StatusReply)
    cib_xml = status.cib or b""
    own_identifiers = _node_identifiers(settings, cib_xml.decode(errors="replace"))
    cluster = unpack(amend(Cib.parse(cib_xml)).root, local_now())
    parts = [rsc for top in cluster.resources for rsc in primitives(top) if rsc.agent_type]
    common_plan = Look(
        node=settings.node,
        candidates=(),
        salt=request.salt,
        with_agents=request.with_agents,
        disks=_mount_points(cluster, settings.node),
        links=_links(cluster, settings.node),
        marks=own_identifiers,
        virtual_ips=_virtual_ips(cluster, settings.node),
        cluster_units=tuple({rsc.agent_type for rsc in parts if rsc.agent_class in UNIT_CLASSES}),
        cluster_agents=tuple({rsc.agent_type for rsc in parts}),
    )
    # The drill compares facts about each service across the nodes. If another node reported a fact that this node did
    # not, a follow-up request lists it in `also`, and only those facts are checked. `marks` has this node's own names
    # and addresses, which are expected to differ between nodes.
    if request.also:
        return _run_check(msgspec.structs.replace(common_plan, also=request.also), settings.run_dir)
    resources: dict[str, Resource] = {}
    for top_resource in cluster.resources:
        for rsc in primitives(top_resource):
            runs_here = any(node.name == settings.node for node in rsc.running_on)
            if (  # `history_id` is the resource's id in the status section
                rsc.history_id in request.services
                and not rsc.removed
                and (runs_here or rsc.history_id not in resources)
            ):
                resources[rsc.history_id] = rsc  # For a clone, prefer the instance on this node.
    run_directory = Path(settings.run_dir)
    variables = {"QUORATE_CONFIG": settings.source, "QUORATE_RUN": settings.run_dir}
    agent_settings = AgentSettings(
        run_directory=run_directory, variables=variables, secrets=Path(settings.state_dir) / "secrets"
    )
    cgroups = Groups(run_directory)
    cgroups.prepare()
    describe = partial(
        _describe_primitive,
        cluster,
        node_name=settings.node,
        settings=agent_settings,
        store=store,
        cgroups=cgroups,
        read_defaults=cache(partial(_parameter_defaults, agent_settings)),  # Many resources share an agent.
    )
    if request.proposals:
        return validate_proposals(
            request, common_plan, cluster, describe, lambda plan: _run_check(plan, settings.run_dir)
        )
    candidates = tuple(map(describe, resources.values()))
    answer = _run_check(msgspec.structs.replace(common_plan, candidates=candidates), settings.run_dir)
    if request.knows_digests:
        return answer
    reports = {name: _for_old_sender(report) for name, report in answer.services.items()}
    return msgspec.structs.replace(answer, services=reports)


def _for_old_sender(report: PrimitiveReport) -> PrimitiveReport:
    """Keep a node of release 0.5.0 from taking files for equal whose digests it ignores. It knows only the older codes.

    Nor does it learn of a loaded unit, which it would miss on itself if the name has a dot or a generator has made it.
    """
    has_digests = any(fact.kind == "digest" for fact in report.facts)
    messages = (*report.not_inspected, *((say("readiness.old-sender"),) if has_digests else ()))
    texts = (text if isinstance(text, str) or text.code.startswith("drill.") else in_words(text) for text in messages)
    facts = tuple(fact for fact in report.facts if (fact.kind, fact.value) != ("unit", "present"))
    return msgspec.structs.replace(report, facts=facts, not_inspected=tuple(texts))


def _describe_primitive(
    cluster: Cluster,
    rsc: Resource,
    node_name: str,
    settings: AgentSettings,
    store: SecretStore,
    cgroups: Groups,
    read_defaults: Callable[[str], dict[str, str]],
    changes: Mapping[str, str | None] | None = None,
) -> Candidate:
    values = {**_read_parameters(cluster, rsc, node_name), **(changes or {})}
    params, missing_secret_reason = {name: value for name, value in values.items() if value is not None}, ""
    try:
        params = with_secrets(store, rsc.history_id, params)
    except SecretError as error:  # The service could not start here either.
        missing_secret_reason = str(error)
    standard = "lsb" if rsc.agent_class == "service" else rsc.agent_class
    try:
        program = find(settings, standard, rsc.agent_provider, rsc.agent_type) if standard in ("ocf", "lsb") else ""
    except NoSuchAgent:
        program = ""
        standard = "systemd" if rsc.agent_class == "service" and GuardFiles().has_systemd() else standard
    effect = fx.RunAgent(
        key="validate-all",
        resource=rsc.history_id,
        agent_class=rsc.agent_class,
        provider=rsc.agent_provider,
        agent=rsc.agent_type,
        operation="validate-all",
        interval_ms=0,
        timeout_ms=20_000,
        parameters=params,
        meta=_clone_meta(rsc),
    )
    cgroup = None if standard == "systemd" else cgroups.of(rsc.history_id)  # systemd knows the processes of a unit.
    return Candidate(
        id=rsc.history_id,
        standard=standard,
        agent=rsc.agent_type,
        program=program,
        parameters=params,
        defaults=read_defaults(f"ocf:{rsc.agent_provider}:{rsc.agent_type}")
        if program and rsc.agent_class == "ocf"
        else {},
        environment=ocf_environment(shared_environment(settings, os.environ), settings, effect),
        is_active=any(host.name == node_name for host in rsc.running_on),
        group="" if cgroup is None else str(cgroup),
        no_secret=missing_secret_reason,
        secrets=collect_secrets(params, values),
    )


def _read_parameters(cluster: Cluster, rsc: Resource, node_name: str) -> dict[str, str]:
    """Return the parameters on a node."""
    node = cluster.node_by_name.get(node_name)
    return rsc.definition.parameters_for(None if node is None else node.attributes)


def _clone_meta(rsc: Resource) -> dict[str, str]:
    """Return the meta attributes that a primitive inherits from its clone. Some agents fail without them."""
    clone = rsc.enclosing_clone
    if clone is None or clone.clone is None:
        return {}
    info = clone.clone
    meta = {
        "clone": "0",
        "clone-max": str(info.clone_max),
        "clone-node-max": str(info.clone_node_max),
        "notify": str(clone.notify).lower(),
    }
    meta["globally-unique"] = str(clone.unique).lower()
    if clone.promotable:
        meta |= {"promoted-max": str(info.promoted_max), "promoted-node-max": str(info.promoted_node_max)}
        meta |= {"master-max": str(info.promoted_max), "master-node-max": str(info.promoted_node_max)}
    return meta


def _parameter_defaults(settings: AgentSettings, agent: str) -> dict[str, str]:
    try:
        text = metadata({**os.environ, **settings.variables}, agent)
        return {
            parameter.name: parameter.default
            for parameter in parse_metadata(text.encode()).parameters
            if parameter.default
        }
    except (AgentError, CommandFailed):
        return {}  # Then only the configured parameters are checked.


def _mount_points(cluster: Cluster, node_name: str) -> dict[str, bool]:
    """Return the mount points of the cluster's file systems, and whether each is mounted on this node."""
    is_mounted_by_directory = {}
    for top_resource in cluster.resources:
        for rsc in primitives(top_resource):
            directory = (
                _read_parameters(cluster, rsc, node_name).get("directory", "")
                if rsc.agent_type in _FILESYSTEM_AGENTS
                else mount_unit_directory(rsc.agent_type)
            )
            if directory.startswith("/"):
                is_mounted_by_directory[os.path.normpath(directory)] = any(
                    host.name == node_name for host in rsc.running_on
                )
    return is_mounted_by_directory


def _links(cluster: Cluster, node_name: str) -> tuple[str, ...]:
    """Return the symbolic links that the cluster's resources would make on this node."""
    resources = (rsc for top in cluster.resources for rsc in primitives(top) if rsc.agent_type == "symlink")
    links = (_read_parameters(cluster, rsc, node_name).get("link", "") for rsc in resources)
    return tuple(os.path.normpath(link) for link in links if link)


def _virtual_ips(cluster: Cluster, node_name: str) -> tuple[str, ...]:
    """Return the addresses that the cluster's resources would bring up on this node."""
    addresses = []
    for top_resource in cluster.resources:
        for rsc in primitives(top_resource):
            if name := _VIRTUAL_IP_PARAMETERS.get(rsc.agent_type):
                text = _read_parameters(cluster, rsc, node_name).get(name, "")
                with contextlib.suppress(ValueError):  # The agent's own validation reports a malformed address.
                    addresses.append(str(ipaddress.ip_address(text.partition("/")[0])))
    return tuple(dict.fromkeys(addresses))


def _node_identifiers(settings: Settings, cib: str) -> tuple[str, ...]:
    """Return the names and addresses that identify this node.

    An address that occurs in the CIB is omitted, because it may move to another node. A name is kept even if it occurs
    in the CIB, because names are there for other reasons, such as the host list of a fence device.
    """
    host = socket.gethostname()
    names = [settings.node, host, host.partition(".")[0], socket.getfqdn() if "." in host else ""]
    addresses = []
    for link in settings.my_links:
        address = getattr(link, "addresses", {}).get(settings.node, "")
        addresses += [str(address).rpartition(":")[0] or str(address), str(address)]
    return tuple(
        dict.fromkeys(
            identifier
            for identifier in (*names, *(identifier for identifier in addresses if f'value="{identifier}"' not in cib))
            if identifier
        )
    )


def _run_check(plan: Look, *arguments: str) -> Readiness:
    """Run the checking program and return its result. Raises CommandFailed."""
    # A command prefix for the lowest best-effort I/O priority.
    ionice_prefix = ["ionice", "-c", "2", "-n", "7"] if shutil.which("ionice") else []
    argv = [*ionice_prefix, *python.module("quorate.host.readiness.look", *arguments)]
    try:
        result = programs.run(
            argv, environ=os.environ, stdin=msgspec.msgpack.encode(plan), seconds=CHECK_TIMEOUT_SECONDS, bytes_max=None
        )
    except programs.NotChecked as refusal:
        raise CommandFailed(Exit.ERROR, str(refusal)) from None
    if result.code is None:
        raise CommandFailed(
            Exit.TIMEOUT, f"the readiness check on {plan.node} did not finish within {CHECK_TIMEOUT_SECONDS:g} s"
        )
    try:
        return decode_readiness(result.data)
    except msgspec.MsgspecError:
        # the last line of its error output
        last_lines = result.errors.strip().splitlines()[-1:] or ["it exited without an answer"]
        raise CommandFailed(Exit.ERROR, f"the readiness check on {plan.node} failed: {last_lines[0]}") from None
