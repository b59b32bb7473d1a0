"""Fuzzes `Manager.handle` in a simulated cluster with two members, a remote node, ACL users, alerts and an update.

Every value goes through the same decoder as on a real node. The manager's output must be encodable for the log, the
sockets and the recording. No node may stop, both members must hold the same configuration, and both must answer a
status query afterwards.
"""

from __future__ import annotations

import functools
import random
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
from lxml import etree

import quorate
from quorate.base import kernel
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.recording import moments
from quorate.core.remotes import rights
from quorate.host.log import format_log_entry
from quorate.host.remote.calls import Calls
from quorate.model import entries, update
from quorate.model.cib import Cib
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol, remote
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.node import SimulatedNode
from quorate.simulation.updaters import SimulatedUpdater, UpdateTaskModel, cluster_updates
from quorate.simulation.world import World
from tests.campaigns.daily import configuration

from . import decoders
from .decoder_table import SETTINGS
from .target import PART_DISABLED, Finding, Target, timed
from .values import NESTED, Binary, Joined, Json, Plausible, Quoted, Source, as_bytes, cases, packed, type_info

MEMBERS, REMOTE = ("n1", "n2"), configuration.REMOTE_NODE_NAME
USERS = ("operator", "operator", "operator", "operator", "reader", "stranger")
STEPS = 24
ACLS = """<acls>
<acl_role id="reads"><acl_permission id="reads-all" kind="read" xpath="/cib"/></acl_role>
<acl_role id="operates">
  <acl_permission id="operates-site" kind="write" reference="site"/>
  <acl_permission id="operates-nodes" kind="write" object-type="nodes"/>
  <acl_permission id="operates-status" kind="write" object-type="status"/>
</acl_role>
<acl_target id="reader"><role id="reads"/></acl_target>
<acl_target id="operator"><role id="reads"/><role id="operates"/></acl_target>
</acls>"""
ALERTS = """<alerts><alert id="mail" path="/bin/true">
<select><select_nodes/><select_fencing/><select_resources/><select_attributes/></select>
<recipient id="mail-to" value="admin"/></alert></alerts>"""
RULE = """<rsc_location id="site-ping" rsc="site"><rule id="site-ping-rule" score-attribute="pingd">
<expression id="site-ping-is" attribute="pingd" operation="gt" type="number" value="0"/></rule></rsc_location>"""


@functools.cache
def own_attributes() -> tuple[str, ...]:
    """Return the names of attributes that quorate reads itself. Those with its own prefixes are found in the source."""
    files = (path for part in ("model", "core") for path in (Path(quorate.__file__).parent / part).rglob("*.py"))
    names = {name for path in files for name in re.findall(r'"((?:#|quorate-)[a-z][a-z_-]+)"', path.read_text())}
    return (
        *sorted(names),
        "standby",
        "maintenance",
        "terminate",
        "shutdown",
        "pingd",
        "site-state",
        "master-site",
        "master-db",
        "cpu",
        "fail-count-site#monitor_10000",
        "last-failure-site#monitor_10000",
        "fail-count-site",
        "fail-count-",
        "probe_complete",
    )


def _attribute_name(source: Source) -> Any:
    return update.RESULT_ATTRIBUTE if source.one_in(4) else source.pick(own_attributes())


def _attribute_value(source: Source) -> Any:
    match source.pick(("word", "document", "hostile", "hostile", "plain")):
        case "word":
            return Json(source.message(update.OrderResult))
        case "document":
            return decoders.draw_input(source, source.pick(decoders.of_attributes()))
        case "hostile":
            return source.hostile_text()
    return source.pick(("1", "0", "true", "red", "-INFINITY", "1700000000", None))


def _pairs(source: Source, name: Callable[[Source], Any]) -> Joined:
    pair_id = source.hostile_text() if source.one_in(8) else "@new"
    pair = (
        "<nvpair id=",
        Quoted(pair_id),
        " name=",
        Quoted(name(source)),
        " value=",
        Quoted(_attribute_value(source) or ""),
        "/>",
    )
    tag = source.pick(("instance_attributes", "instance_attributes", "utilization"))
    return Joined((f'<{tag} id="fuzz-{tag}">', *pair, f"</{tag}>"))


def _change(source: Source) -> dict[str, Any]:
    """Draw a change of the CIB in a place where the remote node or the operator may write."""
    if source.one_in(3):
        name = source.pick(
            ("target-role", "priority", "resource-stickiness", "migration-threshold", "failure-timeout", "remote-node")
        )
        inner = source.pick(
            (
                (
                    '<meta_attributes id="m"><nvpair id="m-1" name=',
                    Quoted(name),
                    " value=",
                    Quoted(source.text()),
                    "/></meta_attributes>",
                ),
                (
                    '<operations><op id="o" name="monitor" interval=',
                    Quoted(source.text()),
                    " timeout=",
                    Quoted(source.text()),
                    "/></operations>",
                ),
                (_pairs(source, Source.text),),
            )
        )
        section, xml = "resources", Joined(('<primitive id="site">', *inner, "</primitive>"))
    else:
        opening = source.pick((f'<node id="{REMOTE}" uname="{REMOTE}" type="remote">', '<node id="1" uname="n1">'))
        section, xml = "nodes", Joined(("<nodes>", opening, _pairs(source, _attribute_name), "</node></nodes>"))
    change = {"type": "cib-change", "serial": 1, "request": "@new", "kind": "modify", "allow_create": True}
    return change | {"section": section, "xml": Binary(xml)}


def _metadata(source: Source) -> Joined:
    def attributes(*names: str) -> Joined:
        return Joined(tuple(part for name in names for part in (f" {name}=", Quoted(source.text()))))

    return Joined(
        (
            "<resource-agent",
            attributes("name"),
            "><version>1.1</version><parameters><parameter",
            attributes("name", "unique", "reloadable", "private"),
            "><content",
            attributes("type", "default"),
            "/></parameter></parameters><actions><action",
            attributes("name", "timeout", "interval"),
            "/></actions></resource-agent>",
        )
    )


PLAUSIBLE: Plausible = {
    "": ("site", REMOTE, "n1", "n2", "db", "monitor", "start", "stop", "1", "0", "true", "10s", "@key", "@boot"),
    "node": (REMOTE, REMOTE, REMOTE, "n1"),
    "target": (REMOTE, "n2"),
    "resource": ("site", "site", REMOTE, "db"),
    "request": ("@new",),
    "request_id": ("@new",),
    "Question.request": lambda source: source.message(source.pick(rights.OPEN)),
    "pattern": (False, False, False, True),
    "private": (False, False, False, True),
    "delay_ms": (0, 0, 100),
    "set_id": (None, "set"),
    "user": ("root", "operator", ""),
    "boot_id": ("@boot",),
    "OrderResult.order_key": ("@order",),
    "OrderResult.outcome": ("done", "done", "failed", "working", "interrupted", "skipped"),
    "key": ("@key",),
    "AttributeSet.name": _attribute_name,
    "AttributeSet.value": _attribute_value,
    "AttributeQuery.name": _attribute_name,
    "set_type": ("instance_attributes", "utilization"),
    "CibChange.kind": ("create", "modify", "delete", "replace", "patch", "erase", "bump", "upgrade"),
    "CibChange.xml": lambda source: _change(source)["xml"],
    "section": ("nodes", "resources", "status", "crm_config", None),
    "xpath": ("//nvpair", "/cib", "//primitive[@id='site']", "//@id", "count(//*)", "//text()", None),
    "operation": ("monitor", "start", "stop", "promote", "migrate_to", "notify"),
    "agent_class": ("ocf",),
    "status": tuple(range(-1, 10)),
    "rc": (0, 1, 2, 5, 6, 7, 8, 9, 190, 255),
    "action": ("reboot", "off", "on"),
}
# An agent controls its exit code, its output and how it exits. The driver sets these other fields itself.
_OF_THE_DRIVER = (
    "key",
    "agent",
    "localized_reason",
    "started_at",
    "execution_ms",
    "exit_code",
    "is_still_alive",
    "is_refused",
)


def _fields(source: Source, kind: type, skipped: tuple[str, ...] = ()) -> dict[str, Any]:
    """Draw values for a few fields of a message. The other fields keep the simulated sender's values."""
    fields = [field for field in type_info(kind).fields if field.name not in skipped]
    chosen = [source.pick(fields) for _ in range(source.pick((1, 2, 4)))]
    return {field.encode_name: source.value(field.type, 2, (field.name,), 1) for field in chosen}


def _request(source: Source, kinds: Any) -> Any:
    match source.pick(("attribute", "attribute", "change", "any", "any")):
        case "attribute":
            return source.message(protocol.AttributeSet)
        case "change":
            return _change(source)
    return source.message(kinds)


def _step(source: Source) -> tuple[Any, ...]:
    """Draw a step: the name of a method of `FuzzedCluster`, and its arguments."""
    member = source.pick(MEMBERS)
    match source.pick(
        ("question",) * 4
        + ("user",) * 4
        + ("word", "remote", "result", "agent", "agent", "attribute", "kernel", "wait")
    ):
        case "question":
            request = _request(source, source.pick(rights.OPEN))
            return "remote_says", {
                "type": "question",
                "client": 1,
                "uid": 0,
                "user": "root",
                "groups": [],
                "request": request,
            }
        case "word":
            word = Json(
                source.message(update.OrderResult) | ({"later": source.pick(NESTED)} if source.one_in(4) else {})
            )
            request = {
                "type": "attribute-set",
                "serial": 1,
                "request": "@new",
                "name": update.RESULT_ATTRIBUTE,
                "value": word,
            }
            return "remote_says", {
                "type": "question",
                "client": 1,
                "uid": 0,
                "user": "root",
                "groups": [],
                "request": request,
            }
        case "remote":
            return "remote_says", source.message(remote.FromRemote)
        case "result":
            return "remote_reports", _fields(source, entries.ActionResult)
        case "user":
            return "user_asks", member, source.pick(USERS), _request(source, protocol.Request)
        case "attribute":  # agents run as root, and set attributes
            request = source.message(protocol.AttributeSet) | {"user": ""}
            if request.get("name") != "shutdown":  # as in Pacemaker, this tells the node to leave the cluster
                return "user_asks", member, "root", request
        case "agent":
            kind = source.pick((ev.AgentExited, ev.AgentExited, ev.AlertExited, ev.MetadataLoaded, ev.AgentSlow))
            if kind is ev.MetadataLoaded:
                return (
                    "agent_tells",
                    kind.__name__,
                    {"xml": Binary(source.hostile_text() if source.one_in(3) else _metadata(source))},
                )
            return (
                "agent_tells",
                kind.__name__,
                _fields(source, kind, _OF_THE_DRIVER) | ({"rc": source.pick(PLAUSIBLE["rc"])}),
            )
        case "kernel":
            return "kernel_tells", member, source.message(ev.ServiceStopHint), source.text()
    return "wait", source.pick((1, 3, 11))


def _case(source: Source) -> tuple[str, list[tuple[Any, ...]]]:
    return source.pick(("none", "plan", "begin")), [_step(source) for _ in range(STEPS)]


@functools.cache
def _cib() -> bytes:
    rng = random.Random(1)
    pieces = [configuration.database(MEMBERS, rng), configuration.remote_site(rng)]
    options = {"enable-acl": "true", "node-health-strategy": "migrate-on-red", "placement-strategy": "balanced"}
    text = configuration.format_cib(MEMBERS, pieces, options, 1, [REMOTE]).decode()
    return (
        text.replace("</constraints>", f"{RULE}</constraints>")
        .replace("</configuration>", f"{ALERTS}{ACLS}</configuration>")
        .encode()
    )


def check_effects(now: int, event: ev.Outer, effects: list[fx.Effect]) -> None:
    """Encode what the driver would encode, and decode what another process would decode."""
    moments.encode_events([(now, event, effects)])
    for effect in effects:
        match effect:
            case fx.Report():
                if effect.code == PART_DISABLED:
                    raise Finding(f"{PART_DISABLED} ({effect.fields.get('part')})", str(effect.fields))
                format_log_entry(effect.code, effect.fields)
            case fx.AnswerClient():
                protocol.decode_answer(protocol.encode(effect.answer))
            case fx.ToRemote():
                remote.decode_to_remote(remote.encode(effect.message))
            case fx.SaveState():
                Cib.parse(effect.document())
            case fx.StopNode():
                raise Finding("a manager ends", effect.cause)


class _CheckedManager:
    """A manager whose steps are timed and checked."""

    def __init__(self, spoil: Callable[[ev.Outer], list[ev.Outer]], settings: ManagerConfiguration) -> None:
        self._manager, self._spoil = Manager(settings), spoil

    def __getattr__(self, name: str) -> Any:
        return getattr(self._manager, name)

    def handle(self, genuine: ev.Outer, now: int) -> list[fx.Effect]:
        effects: list[fx.Effect] = []
        for event in self._spoil(genuine):
            with timed(type(getattr(event, "request", event)).__name__):
                new_effects = self._manager.handle(event, now)
            check_effects(now, event, new_effects)
            effects += new_effects
        return effects


class _Link:
    """A fake connection to the remote node, with only the method that `Calls` uses."""

    def send(self, data: bytes) -> None:
        remote.decode_to_remote(data)


class FuzzedCluster:
    """A running cluster. `accepted` counts the inputs that have passed their decoder."""

    def __init__(self) -> None:
        self.world, self.accepted = World(1), 0
        nodes = tuple((name, number, 1) for number, name in enumerate(MEMBERS, 1))
        settings = [
            ManagerConfiguration(cluster="daily", node=name, nodes=nodes, two_node=True, settings_digest="d")
            for name in MEMBERS
        ]
        self.cluster = SimulatedCluster(self.world, settings, _cib())
        self.cluster.add_remote(REMOTE)
        self._spoiled: dict[str, dict[str, Any]] = {}
        self._session: tuple[str, int] = (MEMBERS[0], 0)
        self._key = ""
        for node in self.cluster.nodes.values():
            node.make_manager = functools.partial(_CheckedManager, functools.partial(self._spoil, node.name))
        for place in self.cluster.all_nodes.values():
            place.boot()
        self._run_until(lambda: bool(self.cluster.owners("site")), "the cluster does not start")

    def begin_update(self, verb: str) -> None:
        """Plan an update that starts with the remote node. Also start it if `verb` is "begin"."""
        if verb == "none":
            return
        for name, node in self.cluster.all_nodes.items():
            if name != REMOTE or verb == "begin":  # otherwise the plan waits for the remote node's result
                SimulatedUpdater(self.cluster, node, UpdateTaskModel())
        turns = tuple(update.NodeUpdateTurn(node=name, has_work=name == REMOTE) for name in (REMOTE, *MEMBERS))
        self._ask(MEMBERS[0], protocol.UpdateChange, request="plan", verb="plan", run_id="u", node_turns=turns)
        if verb == "begin":
            self._run_until(
                lambda: cluster_updates(self.cluster).run.step is update.UpdateStep.PLANNED, "the update is not planned"
            )
            self._ask(MEMBERS[0], protocol.UpdateChange, request="begin", verb="begin", run_id="u", node_turns=turns)

    def remote_says(self, tree: Any) -> None:
        host, call = self._session
        match self._decoded(remote.decode_from_remote, tree):
            case None | remote.Gone():
                pass
            case remote.Question() as question:
                Calls(_settings(), Path("/nonexistent"), self.cluster.nodes[host].deliver)._on_remote_request(
                    _Link(), REMOTE, question
                )
            case message:
                self.cluster.nodes[host].deliver(ev.RemoteHeard(node=REMOTE, call=call, message=message))

    def remote_reports(self, fields: dict[str, Any]) -> None:
        self._spoiled["ActionOutcome"] = fields
        self._refresh("site")

    def user_asks(self, member: str, user: str, tree: Any) -> None:
        if (request := self._decoded(protocol.decode_request, tree)) is not None:
            uid = 0 if user == "root" else 1000
            self.cluster.nodes[member].deliver(
                ev.Asked(client=5, uid=uid, user=user, groups=("haclient",), request=request)
            )

    def agent_tells(self, kind: str, fields: dict[str, Any]) -> None:
        if kind != "MetadataLoaded":
            self._spoiled[kind] = fields
        else:
            for node in self._joined():  # Root may have had a node fenced, with the attribute `terminate`.
                for agent in sorted({_agent(each) for each in node.manager.state.cib.configuration.iter("primitive")}):
                    node.deliver(ev.MetadataLoaded(agent=agent, xml=as_bytes(fields["xml"], self._live())))
            self.accepted += 1
        self._refresh(None)

    def kernel_tells(self, member: str, tree: Any, name: Any) -> None:
        if (hint := self._decoded(_event_decoder(ev.ServiceStopHint), tree)) is not None:
            self.cluster.nodes[member].deliver(msgspec.structs.replace(hint, name=kernel.decode_name(as_bytes(name))))

    def wait(self, seconds: float) -> None:
        end = self.world.now + int(seconds * SECOND)
        self.world.at(end, lambda: None)
        while self.world.now < end:
            with timed("the scheduler or the simulator"):
                self.world.step()

    def check_status(self) -> None:
        """Check that every running member answers a status query and that the members agree on the configuration."""
        for node in self._joined():
            answer = self._ask(node.name, protocol.StatusQuery)
            if not isinstance(answer, protocol.StatusReply):
                raise Finding("no status", repr(answer)[:300])
        self._run_until(
            lambda: len({etree.tostring(node.manager.state.cib.configuration) for node in self._joined()}) <= 1,
            "the replicas differ",
        )

    def _joined(self) -> list[SimulatedNode]:
        return [
            node for node in self.cluster.nodes.values() if node.manager is not None and node.manager.situation.synced
        ]

    def _live(self) -> dict[str, str]:
        updates = cluster_updates(self.cluster)
        order = updates.run.order_key if updates is not None and updates.run is not None else ""
        boot = self.cluster.remotes[REMOTE].machine.boot_id
        return {"@new": self.cluster.new_request("fuzz")[1], "@boot": boot, "@order": order, "@key": self._key}

    def _decoded(self, decode: Callable[[bytes], Any], tree: Any) -> Any:
        data = packed(tree, self._live())
        try:
            with timed("decoding"):
                message = decode(data)
        except msgspec.MsgspecError:
            return None
        self.accepted += 1
        return message

    def _spoil(self, member: str, event: ev.Outer) -> list[ev.Outer]:
        """Return the events that the manager receives in place of one from the simulator."""
        match event:
            case ev.RemoteHeard(message=remote.ActionOutcome(entry=result)):
                self._key = result.key
                if (fields := self._spoiled.pop("ActionOutcome", None)) is not None:
                    message = self._decoded(
                        remote.decode_from_remote, {"type": "outcome", "entry": _tree(result) | fields}
                    )
                    return [msgspec.structs.replace(event, message=message), event] if message is not None else [event]
            case ev.RemoteHeard(message=remote.Ready()):
                self._session = member, event.call
            case ev.AgentExited() if (fields := self._spoiled.pop("AgentSlow", None)) is not None:
                slow = self._decoded(_event_decoder(ev.AgentSlow), {"key": event.key} | fields)
                return [slow, event] if slow is not None else [event]
            case ev.AgentExited() | ev.AlertExited() if (
                fields := self._spoiled.pop(type(event).__name__, None)
            ) is not None:
                return [self._decoded(_event_decoder(type(event)), _tree(event) | fields) or event]
        return [event]

    def _refresh(self, resource: str | None) -> None:
        """Refresh a resource, or all resources, so that agents run."""
        for node in self._joined()[:1]:
            serial, request = self.cluster.new_request("refresh")
            node.ask(1, protocol.ClearHistory(serial=serial, request=request, resource=resource, failures_only=False))
        self.wait(0.5)

    def _ask(self, member: str, kind: Any, **fields: Any) -> protocol.Answer:
        answers: list[protocol.Answer] = []
        self.cluster.ask(member, kind(serial=self.cluster.new_request("")[0] + 2**20, **fields), answers.append)
        self._run_until(lambda: bool(answers), f"no answer to {kind.__name__}")
        return answers[0]

    def _run_until(self, is_done: Callable[[], bool], problem: str) -> None:
        end = self.world.now + 60 * SECOND
        while not is_done():
            if self.world.now > end:
                raise Finding(problem)
            self.wait(100 * MILLISECOND / SECOND)


def _agent(primitive: etree._Element) -> str:
    return ":".join(filter(None, (primitive.get(name) for name in ("class", "provider", "type"))))


def _tree(message: msgspec.Struct) -> dict[str, Any]:
    return msgspec.msgpack.decode(msgspec.msgpack.encode(message))


def _event_decoder(kind: type) -> Callable[[bytes], Any]:
    """Return a decoder for a driver event. The driver passes on only valid UTF-8."""
    return functools.partial(decode_msgpack, value_type=kind)


@functools.cache
def _settings() -> Settings:
    return Settings.parse(f"token_ms = 1000\n{SETTINGS}", "quorate.toml")


def run(case: tuple[str, list[tuple[Any, ...]]]) -> int:
    verb, steps = case
    cluster = FuzzedCluster()
    cluster.begin_update(verb)
    for name, *arguments in steps:
        getattr(cluster, name)(*arguments)
        cluster.wait(0.2)
    cluster.wait(2)
    cluster.check_status()
    return cluster.accepted


def targets() -> list[Target]:
    return [Target("manager", cases(_case, PLAUSIBLE), run, examples=20)]
