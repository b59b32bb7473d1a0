"""Tests of the commands that change a running cluster, on an in-memory one: what they show, ask, propose and refuse."""

from __future__ import annotations

import json
import time
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner, Result

from quorate.cli import leave as leave_command
from quorate.cli import main as command
from quorate.cli.init import format_initial_config
from quorate.model.messages import peer_requests, protocol
from quorate.model.messages.peer_requests import CheckSettingsResult, RemoveNodeRequest
from quorate.model.messages.settings import NodeSettings, SettingsReply
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.store.won import WonKeysReport
from quorate.tools.changes import cluster as tables
from quorate.tools.changes import leave, proposal
from quorate.tools.changes.cluster import SettingsCheckReports
from quorate.tools.failure import CommandFailed, Exit
from tests.messages import has_message

CIB = b"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.8" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="s" name="stonith-enabled" value="true"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<primitive id="power" class="stonith" type="fence_x"><instance_attributes id="ia">
<nvpair id="l" name="pcmk_host_list" value="n1 n2"/></instance_attributes></primitive></resources>
<constraints><rsc_location id="here" rsc="power" node="n2" score="5"/></constraints></configuration><status/></cib>"""


class Standing:
    """An in-memory cluster of n1 and n2. Commands run on n1."""

    def __init__(self, home: Path) -> None:
        text = format_initial_config(
            cluster="demo",
            local_node="n1",
            members=[("n1", ["10.0.0.1"]), ("n2", ["10.0.0.2"])],
            serial_links=[],
            port=5405,
            token_ms=1000,
            baud=115200,
            paths={},
        )
        self.path = home / "quorate.toml"
        self.path.write_text(text)
        self.settings = Settings.parse(text, str(self.path))
        self.shared_settings = msgspec.structs.replace(
            AgreedSettings.from_settings(self.settings), epoch=4, cluster_id="x"
        )
        self.up = ["n1", "n2"]
        self.says: dict[str, CheckSettingsResult] = {}
        self.silent: dict[str, str] = {}
        self.refusal = ""
        self.alive: list[str] = []
        self.did: list[str] = []
        self.marks: dict[str, bool] = {}

    @property
    def online_nodes(self) -> tuple[str, ...]:
        return tuple(self.up)

    def status(self) -> protocol.StatusReply:
        nodes = tuple(
            protocol.NodeInfo(
                id=node.id,
                name=node.name,
                in_view=node.name in self.up,
                has_manager=node.name in self.up,
                synced=True,
                boot_id="",
                feature_set="",
                votes=1,
            )
            for node in self.shared_settings.nodes
        )
        return protocol.StatusReply(serial=0, cib=CIB, nodes=nodes)

    def check_settings_on_nodes(self, agreed: AgreedSettings) -> SettingsCheckReports:
        now = time.time() * 1000
        own = CheckSettingsResult(
            key_fingerprints=("k",), file_settings=self.shared_settings.without_change_state, wall_ms=int(now)
        )
        results = {name: self.says.get(name, own) for name in self.up if name not in self.silent}
        return SettingsCheckReports(by_node=results, problems=self.silent, query_start_ms=now - 5, query_end_ms=now + 5)

    def change(self, agreed: AgreedSettings, force: bool) -> SettingsReply:
        if self.refusal:
            raise CommandFailed(Exit.QUORUM, self.refusal)
        self.did.append("change")
        self.shared_settings = msgspec.structs.replace(agreed, epoch=agreed.epoch + 1)
        nodes = tuple(NodeSettings(node=node.name, is_member=node.name in self.up) for node in agreed.nodes)
        return SettingsReply(serial=0, agreed=self.shared_settings, nodes=nodes)

    def check_replaceable(self, name: str, force: bool) -> None:
        if name in self.alive and not force:
            raise CommandFailed(Exit.UNSAFE, f"{name} is alive")

    def mark_removed(self, name: str, *, is_removed: bool) -> bool:
        if name in self.up:
            self.marks[name] = is_removed
        return name in self.up

    def stop_node(self, name: str) -> None:
        self.did.append(f"stop {name}")
        self.up.remove(name)

    def write_settings_files(self) -> None:
        self.did.append("write")


@pytest.fixture
def cluster(tmp_path, monkeypatch) -> Standing:
    instance = Standing(tmp_path)
    for module in (proposal, tables):
        monkeypatch.setattr(module, "SettingsClient", lambda config: instance)
    monkeypatch.setattr("quorate.cli.settings.SettingsClient", lambda config: instance)
    return instance


def quorate(line: str, answer: str | None = None) -> Result:
    """Run a command. With standalone mode off, the result has the exit code that the command returned."""
    return CliRunner().invoke(command.quorate, line.split(), input=answer, standalone_mode=False)


def refused(line: str) -> str:
    done = quorate(line)
    assert done.return_value != 0 and done.exception is None, done.output
    return done.stderr


def test_a_node_is_added_and_the_next_steps_are_shown(cluster):
    done = quorate("node add n3 10.0.0.3 --yes --no-invite")
    assert done.return_value == 0
    assert done.stdout.splitlines() == [
        "node n3 is added (id 3): 10.0.0.3 on net0",
        "two_node: true -> false",
        "wait_for_all: true -> false",
        "votes: 3, of which 2 are needed (before: 2 of 2); any one node may fail",
        "Active on n1 and n2.",
        "Next: `quorate invite n3` prints the line for the new machine.",
    ]
    assert "n3 cannot be fenced yet" in done.stderr and " set pcmk_host_list" in done.stderr
    assert cluster.shared_settings.epoch == 5


def test_nothing_happens_without_a_yes(cluster):
    assert quorate("set token_ms=2000 --dry-run").return_value == 0
    assert "nothing was changed; use --yes" in refused("set token_ms=2000")
    assert cluster.did == []
    assert quorate("set token_ms=1000 --yes").stdout == "Nothing to change: the cluster has these settings.\n"


def test_one_objection_cancels_the_change_for_all(cluster):
    strange = "link net0: 10.0.0.9 is not an address of this machine"
    cluster.says["n2"] = CheckSettingsResult(
        objections=(strange,), key_fingerprints=("k",), wall_ms=int(time.time() * 1000)
    )
    error = refused("link change net0 n2=10.0.0.9 --yes")
    assert error == f"error: n2: {strange}\nerror: nothing was changed\n"
    cluster.says["n2"] = CheckSettingsResult(
        key_fingerprints=("other",),
        file_settings=cluster.shared_settings.without_change_state,
        wall_ms=int(time.time() * 1000) - 5 * 31_556_952_000,
    )
    error = refused("set token_ms=2000 --yes")
    assert "n2: its clock is 5 years off" in error and "n2: its key differs from that of n1" in error
    cluster.says, cluster.silent = {}, {"n2": "it did not answer in time"}
    assert "n2: it did not answer in time" in refused("set token_ms=2000 --yes")
    assert cluster.did == []


def test_an_arbiter_that_a_node_cannot_ask_is_not_counted_on(cluster):
    silent = CheckSettingsResult(
        arbiter_problems={"office": "nobody answers"},
        warnings=("arbiter office: nobody answers",),
        key_fingerprints=("k",),
        file_settings=cluster.shared_settings.without_change_state,
        wall_ms=int(time.time() * 1000),
    )
    cluster.says = {"n1": silent, "n2": silent}
    line = "arbiter add office lock url=https://lock:5480 token_file=/etc/quorate/token --yes"
    assert "arbiter office cannot be used by any node: nobody answers" in refused(line)
    del cluster.says["n1"]
    assert "arbiter office cannot be used by n2, which could not rely on its vote: nobody answers" in refused(line)
    assert "warning: n2: arbiter office: nobody answers" in quorate(f"{line} --force").stderr
    assert cluster.shared_settings.arbiters and not cluster.shared_settings.quorum.two_node


@pytest.mark.parametrize(
    ("token_ms", "values", "lease_ms"),
    [(6_500, "", 9_100), (6_500, "lease_ms=8000", 8_000), (1_100, "", 8_000), (30_000, "", 30_000)],
)
def test_a_new_arbiter_gets_a_lease_for_the_token_timeout(cluster, token_ms, values, lease_ms):
    quorate(f"set token_ms={token_ms} --yes")
    quorate(f"arbiter add office lock url=https://lock.example.net:5480 token_file=/etc/quorate/token {values} --yes")
    assert cluster.shared_settings.arbiters[0].lease_ms == lease_ms


def test_a_file_that_was_edited_by_hand_comes_first(cluster):
    other = msgspec.structs.replace(cluster.shared_settings.without_change_state, token_ms=500)
    cluster.says["n2"] = CheckSettingsResult(
        key_fingerprints=("k",), file_settings=other, wall_ms=int(time.time() * 1000)
    )
    error = refused("node remove n2 --stop --yes")
    assert "edited by hand (token_ms is 500 instead of 1000); first `quorate settings adopt n2`" in error
    result = quorate("settings diff")
    assert result.return_value == 1 and result.stdout.startswith("n2: token_ms is 500 instead of 1000\n")
    assert quorate("settings discard --yes").return_value == 0 and cluster.did == ["write"]
    assert quorate("settings adopt n2 --yes").return_value == 0
    assert cluster.shared_settings.token_ms == 500 and cluster.shared_settings.cluster_id == "x"


def test_a_file_that_is_about_to_be_written_is_not_edited(cluster):
    other = msgspec.structs.replace(cluster.shared_settings.without_change_state, token_ms=500)
    cluster.says["n2"] = CheckSettingsResult(
        key_fingerprints=("k",), file_settings=other, is_file_outdated=True, wall_ms=int(time.time() * 1000)
    )
    assert quorate("settings diff").return_value == 0
    assert quorate("set token_ms=2000 --dry-run").return_value == 0


def test_the_engine_changes_where_all_nodes_can(cluster):
    missing = "/etc/corosync/corosync.conf: there is no such file"
    cluster.says["n2"] = CheckSettingsResult(
        objections=(missing,), key_fingerprints=("k",), wall_ms=int(time.time() * 1000)
    )
    assert refused("engine corosync --yes").splitlines() == [f"error: n2: {missing}", "error: nothing was changed"]
    del cluster.says["n2"]
    cluster.up.remove("n2")
    assert "n2 is offline and would start with heartbeat" in refused("engine corosync --yes --force")
    cluster.up.append("n2")
    assert cluster.did == []
    assert quorate("engine corosync --yes").stdout.endswith("Active on n1 and n2.\n")
    assert cluster.shared_settings.engine == "corosync"


def test_a_node_leaves_before_it_is_removed(cluster):
    assert "n2 is online; --stop first moves its services away and stops it" in refused("node remove n2 --yes")
    assert "n1 is this very node" in refused("node remove n1 --stop --yes")
    done = quorate("node remove n2 --stop --yes")
    assert done.return_value == 0 and cluster.did == ["stop n2", "change"]
    for words in ("These still name n2", "constraint here", "fence device (pcmk_host_list) power"):
        assert words in done.stdout


def test_a_node_is_told_of_its_removal_before_it_stops(cluster):
    assert quorate("node remove n2 --stop --dry-run").return_value == 0 and not cluster.marks
    assert "cannot be told" not in quorate("node remove n2 --stop --yes").stderr
    assert cluster.marks == {"n2": True}


def test_a_node_that_refuses_to_stop_may_start_again(cluster, monkeypatch):
    def refuse(name):
        raise CommandFailed(Exit.UNSAFE, "not now")

    monkeypatch.setattr(cluster, "stop_node", refuse)
    assert "not now" in refused("node remove n2 --stop --yes") and cluster.marks == {"n2": False}


@pytest.mark.parametrize("online_nodes", [["n1"], ["n1", "n2"]], ids=["offline", "earlier-release"])
def test_removing_a_node_that_cannot_be_told_warns(cluster, monkeypatch, online_nodes):
    cluster.up = list(online_nodes)
    monkeypatch.setattr(cluster, "mark_removed", lambda name, is_removed: False)
    done = quorate("node remove n2 --stop --yes")
    assert done.return_value == 0 and "on n2: systemctl disable quorate" in done.stderr
    assert "Behind a network cut" in done.stderr


@pytest.mark.parametrize("holder", ["n1", "n2"])
def test_removing_the_node_of_a_primary_warns(cluster, monkeypatch, holder):
    online = 'in_ccm="true" crmd="online" join="member" expected="member"'
    states = "".join(f'<node_state id="{number}" uname="n{number}" {online}/>' for number in (1, 2))
    status = msgspec.structs.replace(
        cluster.status(),
        cib=CIB.replace(b"<status/>", f"<status>{states}</status>".encode()),
        leader_keys_by_node=((holder, WonKeysReport(won_keys=1)),),
    )
    monkeypatch.setattr(cluster, "status", lambda: status)
    done = quorate("node remove n2 --stop --yes")
    assert done.return_value == 0 and has_message(done.stderr, "prediction.primary-lost") == (holder == "n2")


def test_a_node_is_not_stopped_for_removal_if_the_rest_would_lose_quorum(cluster):
    assert quorate("node add n3 10.0.0.3 --yes --no-invite").return_value == 0
    cluster.up, cluster.did = ["n1", "n3"], []
    error = refused("node remove n3 --stop --yes --force")
    assert "without n3, the nodes that are up would have 1 of 3 votes" in error and "first start n2" in error
    assert cluster.did == []


def test_a_renamed_node_is_unknown_to_a_lock_service(cluster):
    line = "arbiter add office lock url=https://lock.example.net:5480 token_file=/etc/quorate/lock-token --yes"
    assert quorate(line).return_value == 0
    cluster.up = ["n1"]
    assert "arbiter office: its service knows the node as n2; add db2 to" in quorate("node rename n2 db2 --yes").stderr


def test_a_node_is_renamed_or_replaced_while_it_is_off(cluster):
    assert "n2 is up; stop it first" in refused("node rename n2 db2 --yes")
    assert "n2 is up; stop it first" in refused("node replace n2 --yes")
    cluster.up = ["n1"]
    cluster.alive = ["n2"]
    assert "n2 is alive" in refused("node replace n2 --yes --no-invite")
    assert "takes the place of n2" in quorate("node replace n2 --yes --no-invite --force").stdout
    cluster.alive = []
    assert "takes the place of n2" in quorate("node replace n2 --yes --no-invite").stdout
    assert cluster.did == []
    assert quorate("node replace n2 10.0.0.7 --yes --no-invite").return_value == 0
    assert cluster.shared_settings.links[0].addresses["n2"] == "10.0.0.7"
    assert "db2 from its next start on" in quorate("node rename n2 db2 --yes").stdout
    assert "there is no node n2; there are n1, db2" in refused("node replace n2 --yes")


def test_a_change_that_loses_quorum_is_refused_before_any_node_is_asked(cluster):
    quorate("node add n3 10.0.0.3 --yes --no-invite")
    cluster.up = ["n1", "n2"]
    error = refused("set votes.n3=5 --yes")
    assert error.startswith(
        "error: the nodes that are up would have 2 of 7 votes, and 4 are needed, so everything would stop"
    )
    cluster.refusal = "n3 is away and not known to be off"
    assert refused("set token_ms=2000 --yes") == "error: n3 is away and not known to be off\n"


def test_nodes_links_and_settings_are_listed(cluster):
    assert quorate("node list").stdout.splitlines() == [
        "node  id  votes  state   net0",
        "n1    1   1      member  10.0.0.1",
        "n2    2   1      member  10.0.0.2",
    ]
    assert '"port": 5405' in quorate("link list --json").stdout
    assert "# agreed by all nodes, change number 4" in quorate("settings").stdout


def test_a_wrong_argument_is_named(cluster):
    for line, words in (
        ("set token_ms", "'token_ms' is not of the form NAME=VALUE"),
        ("link change net0 n1=10.0.0.3 n1=10.0.0.4", "n1 is given twice"),
        ("arbiter add office lock", "arbiter office: url: is missing"),
        ("engine corosync --yes", ""),
    ):
        done = quorate(line)
        assert words in done.stderr


def test_this_node_leaves_for_good(cluster, monkeypatch):
    requests = []

    def ask_peers(environ, work, nodes, *, timeout_seconds):
        requests.append((work, nodes))
        raise CommandFailed(Exit.DISCONNECT, "it went away with this node")

    monkeypatch.setattr(leave_command, "ask_peers", ask_peers)
    monkeypatch.setattr(leave_command, "has_stack_exited", lambda settings: True)
    assert "leaves for good" in refused("leave --yes")
    assert quorate("leave --forget -n").return_value == 0 and not requests
    done = quorate("leave --forget --yes")
    assert (
        done.return_value == 0
        and has_message(done.stdout, "changes.node-removed", node="n1")
        and "n1 has left" in done.stdout
    )
    assert "warning: fence device (pcmk_host_list) power still names n1" in done.stderr
    assert requests == [(RemoveNodeRequest(node="n1"), ("n2",))]
    assert not cluster.path.exists() and cluster.path.with_name("quorate.toml.left").exists()


def test_leaving_needs_another_node_that_is_up(cluster):
    cluster.up = ["n1"]
    assert "no other node is up" in refused("leave --forget --yes")


def test_a_leaving_node_is_removed_by_its_peer(cluster, monkeypatch):
    monkeypatch.setattr(leave, "SettingsClient", lambda config: cluster)
    assert leave.remove_leaving_node(cluster.path, "n2") == ""
    assert cluster.did == ["stop n2", "change"] and [node.name for node in cluster.shared_settings.nodes] == ["n1"]
    assert has_message(leave.remove_leaving_node(cluster.path, "n1"), "changes.last-node", node="n1")


def test_an_objection_of_the_peer_is_reported(cluster, monkeypatch):
    answer = peer_requests.NodeAnswer(data=peer_requests.encode("the cluster has no quorum"))
    monkeypatch.setattr(leave_command, "ask_peers", lambda *_, **__: peer_requests.PeerAnswers(answers={"n2": answer}))
    assert refused("leave --forget --yes").endswith("error: n2: the cluster has no quorum\n") and cluster.path.exists()


def test_settings_are_shown_and_compared_as_json(cluster):
    shown = json.loads(quorate("settings show --json").stdout)
    assert shown == json.loads(quorate("settings --json").stdout)
    assert shown["epoch"] == cluster.shared_settings.epoch
    assert shown["settings"]["token_ms"] == cluster.shared_settings.token_ms
    assert [node["name"] for node in shown["settings"]["nodes"]][:2] == ["n1", "n2"]
    edited = msgspec.structs.replace(cluster.shared_settings.without_change_state, token_ms=500)
    cluster.says["n2"] = CheckSettingsResult(key_fingerprints=("k",), file_settings=edited, wall_ms=0)
    result = quorate("settings diff --json")
    assert result.return_value == 1
    assert json.loads(result.stdout)["nodes"][:2] == [
        {"node": "n1", "differences": [], "problem": None},
        {"node": "n2", "differences": ["token_ms is 500 instead of 1000"], "problem": None},
    ]


@pytest.mark.parametrize("is_member", [True, False])
def test_a_file_that_was_not_compared_is_not_fine(cluster, is_member):
    if is_member:
        cluster.silent["n2"] = "no answer"
    else:
        cluster.up.remove("n2")
    result = quorate("settings diff")
    assert result.return_value == Exit.UNAVAILABLE and "n2: " in result.stderr
    result = quorate("settings diff --json")
    report = json.loads(result.stdout)["nodes"][1]
    assert result.return_value == Exit.UNAVAILABLE and report["differences"] is None and report["problem"]
    result = quorate("settings discard --yes")
    assert result.return_value == (Exit.UNAVAILABLE if is_member else 0)
    assert "every file" not in result.stdout and not cluster.did


@pytest.mark.parametrize("option", ["", "--dry-run", "--dry-run --yes"])
def test_a_preview_does_not_claim_that_the_change_is_made(cluster, option):
    assert quorate(f"node add n3 10.0.0.3 {option}").stdout.startswith("Planned, and not done yet:\nnode n3 is added")
