"""Test scenarios R1 to R12 with `crm configure` and related commands, on a live cluster of three nodes with real
agents.

The tests share the cluster but not its resources: each starts with only the nodes, the fence device and the properties.
They check the outcome with the external client, the nodes' files and interfaces, and the commands.
"""

from __future__ import annotations

import os
import re

import msgspec
import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.timeline import ClientRequest
from tests.machines import postgresql
from tests.waiting import until

from .live import LiveLab, plan_web_cluster, retrying, start_cluster
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
BASE = """\
property stonith-enabled=true stonith-action=off no-quorum-policy=stop
rsc_defaults resource-stickiness=100
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2 n3" op monitor interval=60s timeout=20s
"""
SERVER = """\
primitive server ocf:heartbeat:nginx params configfile=/etc/nginx/nginx.conf httpd=/usr/sbin/nginx \\
    op monitor interval=10s timeout=30s op start interval=0 timeout=40s op stop interval=0 timeout=60s
"""
ADDRESS = f"primitive ClusterIP ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=10s\n"
PG = postgresql.bin_directory()


class Done(msgspec.Struct, frozen=True):
    code: int
    out: str
    err: str


class Live:
    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack
        self.viewer = "n1"

    def run(self, *argv: str, stdin: str | None = None, node: str = "", timeout: float = 60) -> Done:
        result = self.lab.run(node or self.viewer, argv, check=False, input=stdin, timeout=timeout)
        return Done(result.returncode, result.stdout, result.stderr)

    def ok(self, *argv: str, stdin: str | None = None, node: str = "") -> str:
        result = self.run(*argv, stdin=stdin, node=node)
        assert result.code == 0, (argv, result)
        return result.out

    def crm(self, *words: str, stdin: str | None = None) -> str:
        return self.ok("crm", *words, stdin=stdin)

    def configure(self, text: str) -> None:
        """Stage the text and commit it atomically."""
        self.crm("-w", "configure", stdin=text)

    def begin(self, text: str = "") -> None:
        """Power on all nodes, replace the configuration with the base and `text`, and wait for the transition."""
        self.viewer = "n1"

        def whole() -> bool:
            self.lab.power_on()  # including a node that a pending fencing has just powered off
            return self.stack.online_nodes(self.lab, "n1") == set(NODES)

        until(retrying(whole), "all nodes online")
        self.crm("node", "online", "--all")
        self.crm("-F", "-w", "configure", "load", "replace", "-", stdin=BASE + text)

    def nodes_of(self, resource: str) -> list[str]:
        return sorted(self.stack.running_resources(self.lab, self.viewer).get(resource, ()))

    def kill(self, node: str) -> None:
        self.viewer = next(name for name in NODES if name != node)
        self.lab.power_off(node)

    def answers(self, since: int, count: int) -> list[str]:
        """Return which node answered each of the client's first `count` requests after `since`."""

        def ask() -> list[ClientRequest]:
            requests = [r for r in self.lab.client_requests() if r.started_at > since]
            return requests if len(requests) >= count else []

        return [request.answer or "-" for request in until(retrying(ask), f"{count} requests")[:count]]


@pytest.fixture(scope="module")
def live() -> Live:
    stack = QuorateStack()
    plan = plan_web_cluster(stack, NODES)
    lab = start_cluster(plan)
    lab.client_start(VIRTUAL_IP)
    return Live(lab, stack)


def test_r1_properties(live: Live) -> None:
    live.begin()
    for policy in ("ignore", "freeze", "suicide", "demote", "stop"):
        live.crm("configure", "property", f"no-quorum-policy={policy}")
        assert f"no-quorum-policy={policy}" in live.crm("configure", "show", "type:property")
    result = live.run("crm", "configure", "property", "stonith-enabled=false")
    assert result.code == 0 and "without fencing" in result.err
    assert "stonith-enabled=false" in live.crm("configure", "show")
    live.crm("configure", "property", "stonith-enabled=true")
    refused = live.run("crm", "configure", "property", "no-quorum-policy=nonsense")
    assert refused.code == 1 and "nonsense" in refused.err + refused.out
    assert "no-quorum-policy=stop" in live.crm("configure", "show")


def test_r2_agents_are_listed_and_described(live: Live) -> None:
    classes = live.crm("ra", "classes").splitlines()
    assert "lsb" in classes and "stonith" in classes
    assert any(line.startswith("ocf / ") and "heartbeat" in line and "quorate" in line for line in classes)
    assert "IPaddr2" in live.crm("ra", "list", "ocf", "heartbeat").split()
    assert live.crm("ra", "list", "lsb").split() == sorted(
        name for name in os.listdir("/etc/init.d") if os.access(f"/etc/init.d/{name}", os.X_OK)
    )
    assert re.search(r"^ip\* \(string", live.crm("ra", "info", "ocf:heartbeat:IPaddr2"), re.M)


def test_r3_and_r4_a_group_with_an_address_is_taken_over(live: Live) -> None:
    """The group starts in order on one node, and fails over when that node is killed."""
    live.begin(SERVER)
    live.configure(
        f"primitive myIP ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} op monitor interval=60s\n"
        "primitive d ocf:heartbeat:Dummy\ngroup web myIP server\n"
    )
    until(retrying(lambda: live.nodes_of("server")), "the group runs")
    victim = live.lab.await_answer(boottime_ns(), 20).answer
    assert victim is not None and live.nodes_of("myIP") == live.nodes_of("server") == [victim]
    starts = re.findall(r"start of (myIP|server): ok", live.crm("history", "timeline", victim))
    assert starts == ["myIP", "server"]

    live.crm("-w", "configure", "modgroup", "web", "add", "d", "before", "server")
    assert live.crm("configure", "show", "web") == "group web myIP d server\n"
    refused = live.run("crm", "configure", "modgroup", "web", "remove", "nosuch")
    assert refused.code == 1 and all(member in refused.err for member in ("myIP", "d", "server"))
    live.crm("-w", "configure", "modgroup", "web", "remove", "d")
    assert live.nodes_of("server") == [victim], "a change in the group moved nothing"

    fault_at = boottime_ns()
    live.kill(victim)
    successor = live.lab.await_answer(fault_at, 30, [node for node in NODES if node != victim]).answer
    assert live.lab.overlapping_holdings(VIRTUAL_IP) == []
    until(retrying(lambda: _fenced(live, victim, fault_at)), "the dead node is fenced")
    assert until(retrying(lambda: live.nodes_of("server") == [successor]), "the cluster shows it")


def test_a_changed_or_deleted_address_leaves_nothing_behind(live: Live) -> None:
    """The stop uses the parameters of the start, not those in the current configuration."""
    live.begin(ADDRESS)
    until(retrying(lambda: live.nodes_of("ClusterIP")), "the address is up")
    other = f"{VIRTUAL_IP[:-1]}9"

    def held() -> list[str]:
        shown = [live.lab.run(node, ["ip", "-4", "-br", "address"]).stdout for node in NODES]
        return [address for address in (VIRTUAL_IP, other) for text in shown if f" {address}/" in text]

    assert held() == [VIRTUAL_IP]
    live.crm("-w", "resource", "param", "ClusterIP", "set", "ip", other)
    assert until(retrying(held), "the other address is up") == [other]
    live.crm("-F", "-w", "configure", "delete", "ClusterIP")
    assert held() == []


def test_r5_a_clone_of_a_web_server_answers_on_each_node_in_turn(live: Live) -> None:
    live.begin(
        SERVER + ADDRESS + "clone servers server meta interleave=true\n"
        "colocation with-server inf: ClusterIP servers\norder server-first Mandatory: servers ClusterIP\n"
    )
    until(retrying(lambda: live.nodes_of("server") == list(NODES)), "one instance on each node")
    for node in ("n2", "n3", "n1"):
        if live.nodes_of("ClusterIP") != [node]:
            assert "leaves a constraint" in live.crm("-w", "resource", "move", "ClusterIP", node)
        moved = boottime_ns()
        live.lab.await_answer(moved, 15, [node])
        since = boottime_ns()
        live.crm("-w", "resource", "clear", "ClusterIP")
        until(
            retrying(lambda node=node: set(live.answers(boottime_ns(), 40)) == {node}), f"{node} answers every request"
        )
        assert interruptions(live.lab, node, since) == []


def test_r8_templates(live: Live) -> None:
    live.begin(
        "rsc_template state ocf:heartbeat:Dummy params fake=common state=/run/a.state op monitor interval=10s\n"
        "primitive a @state\nprimitive b @state params fake=own state=/run/b.state\n"
    )
    until(retrying(lambda: live.nodes_of("a") and live.nodes_of("b")), "both run")
    assert live.ok("crm_resource", "-r", "a", "-g", "fake").strip() == "common"
    assert live.ok("crm_resource", "-r", "b", "-g", "fake").strip() == "own"
    assert live.ok("crm_resource", "-r", "a", "-g", "state").strip() == "/run/a.state"
    assert "primitive b @state" in live.crm("configure", "show", "b")


def test_r9_crm_resource_and_its_old_spellings(live: Live) -> None:
    live.begin("primitive r ocf:heartbeat:Dummy op monitor interval=10s\n")
    until(retrying(lambda: live.nodes_of("r")), "r runs")
    assert "r\t(ocf:heartbeat:Dummy)" in live.ok("crm_resource", "--list")
    assert "IPaddr2" in live.ok("crm_resource", "--list-agents", "ocf:heartbeat")
    assert "Stateful" in live.ok("crm_resource", "--list-agents", "ocf")
    assert "is running on" in live.ok("crm_resource", "--resource", "r", "--locate")
    here = live.nodes_of("r")[0]
    there = next(node for node in NODES if node != here)
    live.ok("crm_resource", "--resource", "r", "--move", "--node", there)
    until(retrying(lambda: live.nodes_of("r") == [there]), "r moved")
    result = live.run("crm_resource", "--resource", "r", "--un-move")
    assert result.code == 0 and "--clear" in result.err
    live.ok("crm_resource", "--resource", "r", "--fail", "--node", there)
    until(retrying(lambda: "r: " in live.ok("crm_mon", "-1", "-f")), "the failure is counted")
    live.ok("crm_resource", "--resource", "r", "--cleanup", "--node", there)
    live.ok("crm_resource", "-r", "r", "--set-parameter", "target-role", "--meta", "--parameter-value", "Stopped")
    until(retrying(lambda: not live.nodes_of("r")), "r stopped")
    result = live.run(
        "crm_resource", "-r", "r", "--set-parameter", "target-role", "--meta", "--property-value", "Started"
    )
    assert result.code == 0 and "--parameter-value" in result.err
    until(retrying(lambda: live.nodes_of("r")), "r runs")
    live.ok("crm_resource", "-r", "r", "--set-parameter", "is-managed", "--meta", "--parameter-value", "false")
    live.ok("crm_attribute", "--type", "op_defaults", "--attr-name", "timeout", "--attr-value", "20s")
    assert "timeout=20s" in live.crm("configure", "show", "type:op_defaults")
    live.ok("crm_attribute", "--type", "crm_config", "--name", "batch-limit", "-s", "cib-bootstrap-options", "-v", "20")
    assert "batch-limit=20" in live.crm("configure", "show", "type:property")


def test_r10_operations(live: Live) -> None:
    """Configure monitors of two depths and one for the Stopped role. A legacy `requires` moves to the resource."""
    live.begin()
    result = live.run(
        "crm",
        "configure",
        stdin=(
            "primitive r ocf:heartbeat:Dummy op monitor interval=2s timeout=20s op monitor interval=5s timeout=20s OCF_CHECK_LEVEL=10 "
            "op monitor interval=3s timeout=20s role=Stopped on-fail=ignore op start interval=0 timeout=30s requires=nothing\n"
            "op_defaults timeout=25s\n"
        ),
    )
    assert result.code == 0 and "requires" in result.err, result
    home = until(retrying(lambda: live.nodes_of("r")), "r runs")[0]
    shown = live.crm("configure", "show", "r")
    assert "OCF_CHECK_LEVEL=10" in shown and "role=Stopped" in shown

    def monitors(node: str) -> set[str]:
        output = live.ok("crm_resource", "-r", "r", "--list-operations", "--node", node)
        return set(re.findall(r"r_monitor_(\d+)", output)) - {"0"}

    until(retrying(lambda: monitors(home) == {"2000", "5000"}), "both depths run where it runs")
    for node in NODES:
        if node != home:
            until(retrying(lambda node=node: monitors(node) == {"3000"}), f"the absence is watched on {node}")  # type: ignore[misc]
    live.ok("rm", "-f", "/run/resource-agents/Dummy-r.state", node=home)
    until(retrying(lambda: "r: " in live.ok("crm_mon", "-1", "-f")), "the failure was noticed")
    until(retrying(lambda: live.nodes_of("r")), "r runs again")


def test_r11_classes(live: Live) -> None:
    """The classes lsb, service, ocf and stonith work. upstart is refused with a list of the supported classes."""
    live.begin()
    script = (
        "#!/bin/sh\n### BEGIN INIT INFO\n# Provides: q\n### END INIT INFO\nf=/run/q-$(basename $0)\n"
        "case $1 in start) touch $f;; stop) rm -f $f;; status) [ -e $f ] || exit 3;; esac\n"
    )
    for node in NODES:
        for name in ("q-one", "q-two"):
            live.ok("sh", "-c", f"cat > /etc/init.d/{name}; chmod 755 /etc/init.d/{name}", stdin=script, node=node)
    live.configure(
        "primitive i lsb:q-one op monitor interval=5s\nprimitive s service:q-two op monitor interval=5s\n"
        "primitive o ocf:heartbeat:Dummy\n"
    )
    for name in ("i", "s", "o", "power"):
        until(retrying(lambda name=name: live.nodes_of(name)), f"{name} runs")  # type: ignore[misc]
    assert live.run("test", "-e", "/run/q-q-one", node=live.nodes_of("i")[0]).code == 0
    refused = live.run("crm", "ra", "list", "upstart")
    assert refused.code == 1 and "not supported here" in refused.err


def test_r12_the_status(live: Live) -> None:
    live.begin("primitive d1 ocf:heartbeat:Dummy op monitor interval=10s\nlocation home d1 50: n1\n")
    until(retrying(lambda: live.nodes_of("d1") == ["n1"]), "d1 is home")
    text = live.ok("crm_mon", "-1")
    for words in (
        "Stack: ",
        "Current DC: n",
        "version quorate-",
        "partition with quorum",
        "3 nodes configured",
        "Online: [ n1 n2 n3 ]",
        "d1\t(ocf:heartbeat:Dummy):\t Started n1",
    ):
        assert words in text, text
    for words in ((), ("bynode",), ("inactive",), ("ops",), ("xml",), ("simple",)):
        assert "n1" in live.crm("status", *words) or words == ("simple",)
    health = live.run("crm", "cluster", "health")
    assert health.code == 0, health.out
    assert "ok   quorum" in health.out
    assert "member" in live.crm("cluster", "status")
    assert "start of d1: ok" in live.crm("history", "timeline", "d1")
    refused = live.run("crm", "status", "bynoed")
    assert refused.code == 1 and "did you mean bynode?" in refused.err


def test_a_refresh_is_probed_at_once_and_every_node_can_wait_for_it(live: Live) -> None:
    """Even during a slow start, a running resource is shown as stopped for no longer than a probe takes."""
    live.begin(
        "primitive d ocf:heartbeat:Dummy op monitor interval=10s\nclone many d meta interleave=true\n"
        "primitive slow ocf:heartbeat:Delay params startdelay=300 mondelay=0 stopdelay=0 op start interval=0 timeout=400s "
        "meta target-role=Stopped\n"
    )
    until(retrying(lambda: live.nodes_of("d") == list(NODES)), "one instance on each node")
    pids = {node: live.ok("sh", "-c", "ls -i /run/resource-agents/Dummy-d.state", node=node) for node in NODES}
    live.crm("resource", "start", "slow")
    until(retrying(lambda: "Starting" in live.ok("crm_mon", "-1r")), "slow is starting")
    until(lambda: any(live.lab.pids(node, "sleep 300") for node in NODES), "its agent sleeps")
    live.crm("resource", "refresh", "many")
    until(retrying(lambda: live.nodes_of("d") == list(NODES)), "all are known again")
    assert "Starting" in live.ok("crm_mon", "-1r"), "what is under way is still known"
    live.crm("resource", "stop", "slow")
    for node in NODES:
        live.run("pkill", "-f", "^sleep 300$", node=node)  # this lets the start finish
    for node in NODES:
        waited = live.run("crm_resource", "--wait", "--timeout=50s", node=node)
        assert waited.code == 0, (node, waited)
    again = {node: live.ok("sh", "-c", "ls -i /run/resource-agents/Dummy-d.state", node=node) for node in NODES}
    assert again == pids, "nothing was restarted"


def test_r6_a_clone_of_the_stock_address_is_named_with_the_remedy(live: Live) -> None:
    live.begin(ADDRESS)
    result = live.run("crm", "configure", stdin="clone c ClusterIP meta globally-unique=true\nverify\nrefresh\n")
    assert "ocf:quorate:SharedAddress" in result.err + result.out


@pytest.mark.parametrize("notify", [True, False])
def test_r6_an_address_is_shared_by_the_nodes(live: Live, notify: bool) -> None:
    """The survivor takes the lost node's share: at once with notifications, and otherwise at its next monitor."""
    live.lab.expect_two_owners(VIRTUAL_IP)
    meta = "meta clone-max=2 clone-node-max=1 globally-unique=true" + (" notify=true" if notify else "")
    live.begin(
        SERVER + "clone servers server meta interleave=true\n"
        f"primitive ClusterIP ocf:quorate:SharedAddress params ip={VIRTUAL_IP} op monitor interval=3s timeout=20s\n"
        f"clone clone-vip ClusterIP {meta}\ncolocation near inf: clone-vip servers\n"
        "order first Mandatory: servers clone-vip\n"
    )
    holders = until(retrying(lambda: instances if len(instances := _instances(live)) == 2 else None), "two instances")
    assert holders is not None and len(set(holders.values())) == 2
    live.lab.client_start(VIRTUAL_IP)  # a new client has not seen the address at a node's own MAC
    until(retrying(lambda: set(live.answers(boottime_ns(), 40)) == set(holders.values())), "both answer")
    victim = holders["ClusterIP:1"]
    survivors = [node for node in NODES if node != victim]
    # A node can run only one instance. Put the third node in standby so that the survivor must answer alone.
    live.crm("-w", "node", "standby", next(node for node in survivors if node != holders["ClusterIP:0"]))
    fault_at = boottime_ns()
    live.kill(victim)
    until(
        retrying(lambda: set(live.answers(boottime_ns(), 40)) == {holders["ClusterIP:0"]}), "the survivor answers all"
    )
    until(retrying(lambda: _fenced(live, victim, fault_at)), "the dead node is fenced")


def _fenced(live: Live, node: str, since: int) -> bool:
    """Return whether the device has confirmed the fencing and the cluster knows it, so that none is pending."""
    confirmed = live.lab.is_fenced(node, since)
    node_status = next(
        element
        for element in live.stack.status(live.lab, live.viewer).findall("./nodes/node")
        if element.get("name") == node
    )
    return confirmed and node_status.get("online") == "false" and node_status.get("unclean") == "false"


def _instances(live: Live) -> dict[str, str]:
    """Return the node of each instance of the shared address."""
    running = {
        name: nodes
        for name, nodes in live.stack.running_resources(live.lab, live.viewer).items()
        if name.startswith("ClusterIP:")
    }
    return {name: next(iter(nodes)) for name, nodes in running.items() if len(nodes) == 1}


DATABASE = f"""\
primitive db ocf:heartbeat:pgsql params pgctl={PG}/pg_ctl psql=/usr/bin/psql pgdata=/var/lib/postgresql/main pgport=5432 \\
    socketdir=/run/postgresql logfile=/var/log/postgresql/db.log rep_mode=async node_list="n1 n2 n3" repuser=postgres \\
    master_ip={VIRTUAL_IP} restart_on_promote=false primary_conninfo_opt="keepalives_idle=5 connect_timeout=2" tmpdir=/run/postgresql/tmp \\
    check_wal_receiver=false \\
    op start interval=0 timeout=60s op stop interval=0 timeout=60s op promote interval=0 timeout=60s op demote interval=0 timeout=60s \\
    op notify interval=0 timeout=60s op monitor interval=4s timeout=30s op monitor interval=3s role=Promoted timeout=30s
clone database db meta promotable=true notify=true clone-max=3 clone-node-max=1 promoted-max=1 interleave=true
"""
DATABASE_CONF = """\
listen_addresses = '*'
wal_level = replica
hot_standby = on
wal_keep_size = 64
fsync = off
unix_socket_directories = '/run/postgresql'
"""
DATABASE_ACCESS = "host all all 10.77.0.0/24 trust\nhost replication all 10.77.0.0/24 trust\n"
DATABASE_SETUP = """set -e
install -d -o postgres -g postgres -m 700 /var/lib/postgresql/main
install -d -o postgres -g postgres /run/postgresql /run/postgresql/tmp /var/log/postgresql
cd /tmp
"""


def _postgres(live: Live, node: str, command: str) -> str:
    return live.ok("sh", "-c", DATABASE_SETUP + f"su postgres -c '{command}'", node=node)


def _sql(live: Live, node: str, statement: str) -> str:
    argv = ("su", "postgres", "-c", f'cd /tmp; psql -h /run/postgresql -Atc "{statement}"')
    return live.run(*argv, node=node).out.strip()


def _promoted(live: Live) -> str | None:
    tree = live.stack.status(live.lab, live.viewer)
    nodes = [
        element.find("node")
        for element in tree.iter("resource")
        if element.get("id") == "db" and element.get("role") in ("Promoted", "Master")
    ]
    return nodes[0].get("name") if len(nodes) == 1 and nodes[0] is not None else None


@pytest.mark.soak
def test_r7_a_replicated_database_fails_over_and_the_old_one_comes_back_as_a_replica(live: Live) -> None:
    """Run PostgreSQL with the stock agent ocf:heartbeat:pgsql and streaming replication over the lab's network."""
    if not postgresql.is_installed():
        pytest.skip("PostgreSQL is not installed (apt-get install postgresql)")
    live.lab.expect_two_owners(VIRTUAL_IP)  # The previous test has left a shared address.
    live.begin()
    main = "/var/lib/postgresql/main"
    _postgres(live, "n1", f"{PG}/initdb -D {main} -A trust >/dev/null")
    live.ok("sh", "-c", f"cat >> {main}/postgresql.conf", stdin=DATABASE_CONF, node="n1")
    live.ok("sh", "-c", f"cat >> {main}/pg_hba.conf", stdin=DATABASE_ACCESS, node="n1")
    live.configure(
        DATABASE
        + f"primitive vip ocf:heartbeat:IPaddr2 params ip={VIRTUAL_IP} cidr_netmask=24 op monitor interval=10s\n"
        "colocation vip-with-db inf: vip database:Promoted\norder db-first 0: database:promote vip:start symmetrical=false\n"
        "location not-n2 database -inf: n2\nlocation not-n3 database -inf: n3\n"
    )
    until(retrying(lambda: _promoted(live) == "n1"), "n1 is promoted")
    until(
        retrying(lambda: "INSERT" in _sql(live, "n1", "create table t (v int); insert into t values (1)")),
        "it takes writes",
    )
    address = live.lab.plan.address("n1")
    for node in ("n2", "n3"):
        _postgres(live, node, f"{PG}/pg_basebackup -h {address} -U postgres -D {main} -X stream -c fast")
    live.crm("configure", "delete", "not-n2", "not-n3")
    until(
        retrying(lambda: all(_sql(live, n, "select v from t") == "1" for n in ("n2", "n3"))),
        "the replicas have the row",
    )
    until(
        retrying(lambda: _attributes(live) == ["HS:async", "HS:async", "PRI"]),
        "the replication's state is an attribute",
    )
    live.kill("n1")
    successor = until(retrying(lambda: name if (name := _promoted(live)) != "n1" else None), "another is promoted")
    assert successor is not None
    until(retrying(lambda: "INSERT" in _sql(live, successor, "insert into t values (2)")), "it takes writes")

    # The agent requires that the old primary does not rejoin by itself with data that the others lack.
    live.crm("node", "standby", "n1")
    live.lab.power_on("n1")
    live.stack.wait_until_online(live.lab)
    _postgres(
        live,
        "n1",
        f"rm -rf {main}/*; {PG}/pg_basebackup -h {live.lab.plan.address(successor)} -U postgres -D {main} -X stream -c fast",
    )
    live.ok("rm", "-f", "/run/postgresql/tmp/PGSQL.lock", node="n1")
    live.crm("node", "online", "n1")
    until(retrying(lambda: "2" in _sql(live, "n1", "select v from t").split()), "the old one replicates")
    assert _sql(live, "n1", "select pg_is_in_recovery()") == "t"
    assert (
        live.run(
            "su", "postgres", "-c", "cd /tmp; psql -h /run/postgresql -c 'insert into t values (3)'", node="n1"
        ).code
        != 0
    )
    assert until(retrying(lambda: _promoted(live)), "one is promoted") == successor, "nothing went back"


def _attributes(live: Live) -> list[str]:
    return sorted(re.findall(r"db-status\s*: (HS:async|PRI)", live.run("crm_mon", "-1", "-A").out))
