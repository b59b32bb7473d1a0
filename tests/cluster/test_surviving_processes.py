"""Test processes that survive an agent's stop, on two live nodes and a remote node. `make soak ONLY=differential` runs this."""

from __future__ import annotations

import shutil
import signal

import pytest

from tests.waiting import until

from .live import retrying
from .remote_cluster import FAR, MEMBERS, RemoteCluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

WRAPPER = "#!/bin/sh\n/usr/bin/python3 -m http.server $1 --bind 127.0.0.1 --directory /var/lib\n"
# Each of these init scripts starts the helper if it is missing, and none stops it.
WITH_HELPER = """\
#!/bin/sh
own=/run/${0##*/}.pid
is_up() { test -s $1 && kill -0 $(cat $1); }
launch() { is_up $1 || { setsid /usr/bin/python3 -c 'import signal; signal.pause()' </dev/null >/dev/null 2>&1 & echo $! >$1; }; }
case $1 in
start) launch /run/helper.pid; launch $own; sleep 0.5;;
stop) while is_up $own; do kill $(cat $own); sleep 0.1; done; rm -f $own;;
status) is_up $own && is_up /run/helper.pid || exit 3;;
esac
"""
SLOW_SERVER = '#!/bin/sh\nif test -e /var/lib/slow/crashed; then sleep 20; fi\nexec /usr/sbin/mariadbd "$@"\n'
DATABASE = """\
primitive db ocf:heartbeat:mysql params binary=/usr/bin/mysqld_safe config=/etc/db.cnf datadir=/var/lib/db pid=/run/mysqld/db.pid \
socket=/run/mysqld/mysqld.sock log=/var/lib/db/db.log additional_parameters="--ledir=/var/lib/slow --mysqld=mariadbd" \
op monitor interval=5s timeout=30s op start timeout=120s op stop timeout=120s meta migration-threshold=1
"""
INSTALL_DATABASE = """\
mkdir -p /var/lib/db /run/mysqld && chown mysql /var/lib/db /run/mysqld && printf '[mysqld]\\ninnodb_log_file_size=8M\\n' >/etc/db.cnf &&
mariadb-install-db --defaults-file=/etc/db.cnf --user=mysql --datadir=/var/lib/db --skip-test-db
"""


@pytest.fixture(scope="module")
def cluster() -> RemoteCluster:
    cluster = RemoteCluster()
    cluster.configure("")
    return cluster


def install(cluster: RemoteCluster, path: str, script: str) -> None:
    for node in (*MEMBERS, FAR):
        cluster.lab.run(
            node, ["sh", "-c", f"mkdir -p -m 755 $(dirname {path}); cat >{path}; chmod 755 {path}"], input=script
        )


def start(cluster: RemoteCluster, name: str, primitive: str, node: str = "n1") -> None:
    ban = f"location {name}-not-far {name} -inf: {FAR}\n" if node != FAR else ""
    cluster.crm(
        "-F",
        "-w",
        "configure",
        "load",
        "update",
        "-",
        stdin=f"{primitive}\nlocation {name}-home {name} 500: {node}\n{ban}",
    )
    until(retrying(lambda: cluster.on(name) == {node}), f"{name} on {node}")


def output(cluster: RemoteCluster, node: str, command: str) -> str:
    return cluster.lab.run(node, ["sh", "-c", command], check=False, timeout=120).stdout


def test_an_incident_begins_when_the_process_has_exited(cluster: RemoteCluster) -> None:
    parameters = "binfile=/bin/sleep cmdline_options=9999 pidfile=/run/sleeper.pid"
    start(cluster, "sleeper", f"primitive sleeper ocf:heartbeat:anything params {parameters} op monitor interval=1h")
    former = output(cluster, "n1", "sleep 8; cat /run/sleeper.pid; kill -9 $(cat /run/sleeper.pid)").strip()
    until(retrying(lambda: output(cluster, "n1", "cat /run/sleeper.pid").strip() not in ("", former)), "a new process")
    for node in MEMBERS:
        incident = output(cluster, node, "crm_resource --wait; sleep 3; quorate explain --incident")
        assert "Unavailable: sleeper" in incident and "at an unknown time" not in incident, incident


@pytest.mark.parametrize(
    ("port", "before", "then"),
    [
        (8081, "true", "true"),
        (8082, "rm /run/app8082.pid", "true"),
        (8083, "rm /run/app8083.pid", "crm_resource --refresh -r app8083; crm_resource --wait"),
    ],
    ids=["wrapper", "lost pid file", "lost pid file and a probe"],
)
def test_a_moved_service_leaves_no_process_behind(cluster: RemoteCluster, port: int, before: str, then: str) -> None:
    install(cluster, "/var/lib/wrapper", WRAPPER)
    name, server = f"app{port}", f"http.server {port}"
    parameters = f"binfile=/var/lib/wrapper cmdline_options={port} pidfile=/run/{name}.pid"
    start(cluster, name, f"primitive {name} ocf:heartbeat:anything params {parameters} op monitor interval=1h")
    until(lambda: cluster.lab.pids("n1", server), "the server")
    output(cluster, "n1", f"{before}; {then}")
    cluster.crm("-w", "resource", "move", name, "n2")
    until(lambda: cluster.lab.pids("n2", server), "the server on n2")
    assert cluster.lab.pids("n1", server) == []


@pytest.mark.skipif(shutil.which("mysqld_safe") is None, reason="MariaDB is not installed")
def test_a_database_in_crash_recovery_does_not_run_twice(cluster: RemoteCluster) -> None:
    install(cluster, "/var/lib/slow/mariadbd", SLOW_SERVER)
    for node in MEMBERS:
        cluster.lab.run(node, ["sh", "-c", INSTALL_DATABASE], timeout=120)
    start(cluster, "db", DATABASE)
    output(cluster, "n1", "sleep 4; touch /var/lib/slow/crashed; kill -9 $(cat /run/mysqld/db.pid)")
    until(retrying(lambda: cluster.on("db") == {"n2"}), "the database on n2")
    assert cluster.lab.pids("n1", "mysqld_safe") == cluster.lab.pids("n1", "mariadbd") == []


@pytest.mark.parametrize("node", ["n1", FAR])
def test_a_shared_helper_lives_on_and_is_reported_everywhere_until_it_exits(cluster: RemoteCluster, node: str) -> None:
    first, second = f"first-{node}", f"second-{node}"
    for name in (first, second):
        install(cluster, f"/etc/init.d/{name}", WITH_HELPER)
        start(cluster, name, f"primitive {name} lsb:{name} op monitor interval=1h", node)
    helper = output(cluster, node, "cat /run/helper.pid").strip()
    cluster.crm("-w", "resource", "stop", first)
    assert cluster.lab.run(node, [f"/etc/init.d/{second}", "status"], check=False).returncode == 0

    def reports(*commands: str) -> set[bool]:
        return {f"{helper} (python3" in output(cluster, viewer, command) for viewer in MEMBERS for command in commands}

    until(retrying(lambda: reports("crm_mon -1V") == {True}), "the helper in the status")
    assert reports("quorate status", "quorate explain", f"quorate explain {first}", "quorate doctor") == {True}
    for member in MEMBERS if node != FAR else ():  # one of them is the DC
        killed = cluster.lab.signal(member, signal.SIGKILL, *cluster.stack.manager_patterns)
        until(
            lambda m=member, old=killed: set(cluster.lab.pids(m, *cluster.stack.manager_patterns)) - set(old),
            "a new manager",
        )
        cluster.stack.wait_until_online(cluster.lab, MEMBERS)
        output(cluster, member, "sleep 3; crm_resource --wait")
        until(retrying(lambda: reports("crm_mon -1V") == {True}), "the helper in the status again")
    cluster.crm("-w", "resource", "stop", second)
    output(cluster, node, f"kill {helper}")
    until(retrying(lambda: reports("crm_mon -1V") == {False}), "a status without the helper")
