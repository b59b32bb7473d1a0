"""The preconditions of an upgrade that concern services, remote nodes, alerts and access."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.remotes.options import monitor_timeout_ns, providing_resource
from quorate.core.remotes.rights import TRUSTED_META_ATTRIBUTE, is_trusted
from quorate.core.scheduler.outcome import resources_refused_without_protection
from quorate.diagnosis.doctor.storage import nfs_export_findings
from quorate.model.agents.kinds import holds_data
from quorate.model.cib import bundles
from quorate.model.cib.remotes import remote_names, remote_nodes
from quorate.model.cib.resolved import META, PARAMETERS, resolved
from quorate.model.cib.start_requirements import REQUIRES_NOTHING, find_relaxed_requirements
from quorate.model.dates.time import parse_interval_ms
from quorate.model.ids import SECOND
from quorate.model.storage.storage_sets import VOLUME_FRONT_AGENT
from quorate.model.values import is_true
from quorate.model.words import in_words

from .facts import UpgradeFacts, Violation
from .former_reading import former_values

_FORMER_REMOTE_SILENCE_S = 15
_DEFAULT_CLIENT_SILENCE_MS = 6_000


def check_limited_clones(facts: UpgradeFacts) -> Iterator[Violation]:
    for name in resources_refused_without_protection(facts.cib.copy().root, facts.now):
        clone = resolved(facts.cib, facts.now).find(name)
        if clone is not None and clone.xml.tag == "clone" and not (clone.is_promotable or clone.is_globally_unique):
            yield Violation(
                name,
                "Without split-brain protection, a clone whose clone-max is below the number of nodes would neither "
                "restart nor fail over",
                "Add a protection, or accept the risk: crm configure property two-nodes-without-defence=accepted",
                is_harmful=clone.meta.get("target-role", "").lower() != "stopped",
            )


def check_remote_timeouts(facts: UpgradeFacts) -> Iterator[Violation]:
    for node in remote_nodes(facts.cib):
        if (seconds := monitor_timeout_ns(facts.cib, node) // SECOND) > _FORMER_REMOTE_SILENCE_S:
            yield Violation(
                node,
                f"If this remote node is silent, it is now fenced after {seconds} s",
                f"To keep the former time, give its connection's monitor timeout={_FORMER_REMOTE_SILENCE_S}s",
            )


def check_remote_trust(facts: UpgradeFacts) -> Iterator[Violation]:
    for node in sorted(remote_names(facts.cib)):
        if is_trusted(facts.cib, node) and (element := providing_resource(facts.cib, node)) is not None:
            resource = resolved(facts.cib).resource(element)
            former = former_values(META, element, resource.template, facts.cib.section("rsc_defaults"))
            if not is_true(former.get(TRUSTED_META_ATTRIBUTE)):
                yield Violation(
                    resource.id,
                    f"It now inherits {TRUSTED_META_ATTRIBUTE}, so root on {node} may change the whole configuration",
                    f"If that is not intended: crm resource meta {resource.id} set {TRUSTED_META_ATTRIBUTE} false",
                )


def check_alert_values(facts: UpgradeFacts) -> Iterator[Violation]:
    for element in facts.cib.configuration.iter("alert", "recipient"):
        for tag in (PARAMETERS, META):
            values = resolved(facts.cib, facts.now).values(element, tag)
            if names := [name for name, value in former_values(tag, element).items() if values.get(name) != value]:
                yield Violation(
                    element.get("id", ""),
                    f"The alert has several values for {', '.join(names)}, and may now get another",
                    "Write each value once: crm configure edit",
                )


def check_start_requirements(facts: UpgradeFacts) -> Iterator[Violation]:
    waited_for_lost_nodes = facts.options.stonith_enabled or facts.self_fences(facts.settings.node)
    for resource in resolved(facts.cib, facts.now).primitives() if len(facts.members) > 1 else ():
        if resource.is_fence_device or resource.is_remote_connection:
            continue
        for value in sorted(find_relaxed_requirements(facts.cib, resource.id)):
            if waited_for_lost_nodes or value == REQUIRES_NOTHING:
                has_data = holds_data(resource.agent_type) or any(part.is_promotable for part in resource.lineage)
                yield Violation(
                    resource.id,
                    f"With requires={value} it now starts before a lost node is fenced, so it could run twice",
                    "If it has shared data, remove requires from it, its parents and rsc_defaults: crm configure edit",
                    is_harmful=has_data,
                )


def check_client_silence(facts: UpgradeFacts) -> Iterator[Violation]:
    for resource in resolved(facts.cib, facts.now).primitives():
        if resource.agent_type != VOLUME_FRONT_AGENT:
            continue
        if (parse_interval_ms(resource.parameters().get("client_silence"), 0) or 0) > _DEFAULT_CLIENT_SILENCE_MS:
            yield Violation(
                resource.id,
                "Its client_silence is raised, and the limit that 0.1.0 documented was too generous",
                "Keep it below the clients' noop_out_timeout plus fast_io_fail_tmo",
            )


def check_agent_owners(facts: UpgradeFacts) -> Iterator[Violation]:
    for agent, reason in facts.foreign_agents.items():
        yield Violation(
            agent,
            f"Commands no longer run this agent for their checks: {reason}",
            "Let only root change the agent and its directories",
        )


def check_bundles(facts: UpgradeFacts) -> Iterator[Violation]:
    for bundle in bundles.with_primitive(facts.cib.configuration):
        yield Violation(
            bundle.get("id", ""),
            "The bundle restarts after the last node's upgrade, and then needs quorate in its image",
            "Put quorate into the image, or stop the bundle",
        )


def check_acls(facts: UpgradeFacts) -> Iterator[Violation]:
    if facts.options.enable_acl and facts.cib.configuration.find("acls/acl_role") is not None:
        yield Violation(
            "acls", "The roles for cleanups and for readers have changed", "Compare yours with docs/operate/access.md"
        )


def check_nfs_clients(facts: UpgradeFacts) -> Iterator[Violation]:
    for finding in nfs_export_findings(facts.doctor_facts):
        yield Violation(
            in_words(finding.location), in_words(finding.problem), f"Run: {'; '.join(finding.remedy_lines)}"
        )
