"""A cluster with a newly booted node, shared by test_never_seen.py and other test files."""

from __future__ import annotations

from quorate.core.controller.requests import action_request
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.unseen import set_followed_since_boot
from quorate.core.scheduler import schedule, unpack
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.digests import operation_digest
from tests.build import primitive
from tests.entries import make_request

RULES = ApplyContext(feature_set="3.16.1", can_commit_configuration=True)
NOW = 1_700_000_000
TIMEOUT = (1, 2)  # rc and status

FENCING = ("stonith-n1-reboot", "n1")
AGENTS: dict[str, tuple[str, str | None, str]] = {
    "power": ("stonith", None, "fence_x"),
    "far": ("ocf", "pacemaker", "remote"),
}
SVC = '<primitive id="svc" class="ocf" provider="p" type="d"/>'
STICKY = '<meta_attributes id="r"><nvpair id="r-s" name="resource-stickiness" value="100"/></meta_attributes>'


def service(name: str) -> str:
    return primitive(name, agent="ocf:p:d")


class Cluster:
    """A three-node replicated state in which n1 has just booted and the others have been up for a long time."""

    def __init__(
        self, resources: str = SVC, constraints: str = "", *, rules: ApplyContext = RULES, fencing: bool = True
    ) -> None:
        device = '<primitive id="power" class="stonith" type="fence_x"/>' if fencing else ""
        self.state = ReplicatedState(
            cib=Cib.parse(
                f"""<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9"
            crm_feature_set="3.16.1" have-quorum="1" dc-uuid="2"><configuration><crm_config><cluster_property_set id="o">
            <nvpair id="o-s" name="stonith-enabled" value="{str(fencing).lower()}"/><nvpair id="o-v" name="dc-version" value="quorate-1"/>
            </cluster_property_set></crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes>
            <resources>{resources}{device}</resources><constraints>{constraints}</constraints><rsc_defaults>{STICKY}</rsc_defaults>
            </configuration><status/></cib>""".encode()
            )
        )
        self.rules = rules
        self.calls = 0
        self.at = NOW - 1_000
        for number, name in enumerate(("n1", "n2", "n3"), 1):
            record = self.state.record(name)
            record.id, record.presence, record.boot_id = number, Presence.ONLINE, f"boot-{name}"
            write_node_state(self.state, name)
            set_followed_since_boot(self.state.cib, name, True)
        if fencing:
            self.did("start", "n2", "power")
            for name in ("n1", "n3"):
                self.did("monitor", name, "power", rc=7)

    def asked(self, operation: str, node: str, resource: str = "svc") -> str:
        self.calls += 1
        target = 7 if operation == "monitor" else 0
        key = f"{self.calls}:7:{target}:fa2abf77-44e2-40bb-895d-e60b4c6a7e42"
        agent_class, provider, agent = AGENTS.get(resource, ("ocf", "p", "d"))
        request = make_request(
            key=key,
            node=node,
            executor="n2" if node == "far" else node,
            resource=resource,
            agent_class=agent_class,
            provider=provider,
            agent=agent,
            operation=operation,
            target_rc=target,
        )
        apply_entry(self.state, request, self.rules)
        return key

    def ended(self, key: str, rc: int = 0, status: int = 0) -> None:
        request = self.state.pending_actions[key]
        self.at += 1
        apply_entry(
            self.state,
            entries.ActionResult(
                key=key,
                node=request.node,
                executor=request.executor,
                resource=request.resource,
                agent_class=request.agent_class,
                provider=request.provider,
                agent=request.agent,
                operation=request.operation,
                interval_ms=0,
                rc=rc,
                status=status,
                call_id=self.calls,
                reason="",
                started_at=self.at,
                digest=operation_digest({}, interval_ms=0),
                output="boot-far" if request.resource == "far" else "",
            ),
            self.rules,
        )

    def is_asked_again(
        self, node: str = "n1", resource: str = "svc", *, rc: int = 1, after_s: int = 31, clock_s: int = 0
    ) -> None:
        """Run the repeated probe that the DC schedules. `clock_s` is how far the node's clock is ahead."""
        self.at += after_s
        planned = [
            action for synapse in schedule(self.state.cib.root, self.at).graph.synapses for action in synapse.actions
        ]
        (probe,) = [action for action in planned if action.key == f"{resource}_monitor_0" and action.node == node]
        self.calls += 1
        request = action_request(probe, f"{self.calls}:7:7:fa2abf77-44e2-40bb-895d-e60b4c6a7e42")
        apply_entry(self.state, request, self.rules)
        self.at += clock_s
        self.ended(request.key, rc)
        self.at -= clock_s

    def did(self, operation: str, node: str, resource: str = "svc", *, rc: int = 0, status: int = 0) -> None:
        self.ended(self.asked(operation, node, resource), rc, status)

    def serves(self, node: str, *resources: str) -> None:
        """Probe the resources on n2 and n3, then start them on `node`."""
        for resource in resources or ("svc",):
            for name in ("n2", "n3"):
                self.did("monitor", name, resource, rc=7)
            self.did("start", node, resource)

    def fails(self, *operations: str, resource: str = "svc", how: tuple[int, int] = TIMEOUT, node: str = "n1") -> None:
        for operation in operations:
            self.did(operation, node, resource, rc=how[0], status=how[1])

    def actions(self, after_s: int = 0) -> set[tuple[str, str | None]]:
        graph = schedule(self.state.cib.root, self.at + after_s).graph
        found = {
            (action.key, action.node)
            for synapse in graph.synapses
            for action in synapse.actions
            if action.kind.name != "PSEUDO"
        }
        return {(key, node) for key, node in found if not key.startswith("power_")}

    def where(self, resource: str = "svc") -> list[str]:
        cluster = unpack(self.state.cib.root, self.at)
        return [node.name for node in cluster.resource_by_id[resource].running_on]

    def is_free(self, resource: str = "svc") -> bool:
        rsc = unpack(self.state.cib.root, self.at).resource_by_id[resource]
        return rsc.managed and not rsc.blocked and not rsc.failed


ON_FAIL = SVC.replace("/>", '><operations><op id="s" name="stop" interval="0" on-fail="{}"/></operations></primitive>')
