"""Correctly set-up nodes differ in many ways. None of these is reported, and each harmful neighbour still is."""

from __future__ import annotations

import os
import pwd
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import pytest

from quorate.core.readiness import find_problems, follow_up_requests, runtime_paths
from quorate.core.readiness.node_names import first_unmatched_rule
from quorate.host.readiness import (
    digests,
    file_facts,
    look,
    machine,
    network,
    packages,
    paths,
    permissions,
    sandboxed_tests,
)
from quorate.model.readiness import Candidate, Look, PrimitiveReport, Readiness, ReadinessFact

NOW = 1_800_000_000
# The first address of each node is that of its heartbeat link.
ADDRESSES = {"n1": ("10.0.0.1", "10.8.0.1", "fd00::1"), "n2": ("10.0.0.2", "10.8.0.2", "fd00::2")}


def answer(node: str, facts: Iterable[ReadinessFact], installed: Iterable[str] = ()) -> Readiness:
    report = PrimitiveReport(facts=tuple(facts), is_active=node == "n1")
    return Readiness(
        node=node, services={"web": report}, addresses=ADDRESSES[node], packages=dict.fromkeys(installed, "1")
    )


def codes(active: Iterable[ReadinessFact], standby: Iterable[ReadinessFact]) -> list[str]:
    answers = {"n1": answer("n1", active), "n2": answer("n2", standby)}
    return [problem.localized_message.code for problem in find_problems(answers, {}, NOW)]


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "line"),
    [
        ("server n1 10.0.0.1:80\nserver n2 10.0.0.2:80", None, None),
        ("on n1 { address 10.8.0.1:7789; }\non n2 { address 10.8.0.2:7789; }", None, None),
        ("proxy_pass http://10.0.0.1:8080", None, None),
        ("host replication all 10.0.0.2/32", "host replication all 10.0.0.1/32", None),
        ("members 10.8.0.1,10.8.0.2\nown 10.8.0.1", "members 10.8.0.1,10.8.0.2\nown 10.8.0.2", None),
        ("ServerName n1.example.org", "ServerName n2.example.org", None),
        ("listen 10.8.0.1:81\nlisten [fd00::1]:81", "listen 10.8.0.2:81\nlisten [fd00::2]:81", None),
        ("server.1=n1:2888\nserver.2=n2:2888", None, None),
        ("10.0.0.1 n1\n10.0.0.2 n2", None, None),
        ("source 10.0.0.1\npeer 10.0.0.2", "source 10.0.0.2\npeer 10.0.0.1", None),
        ("source 10.0.0.1\npeer 10.0.0.2", None, 1),
        ("export SELF=n1\nexport PEER=n2", None, 1),
        ("wsrep_cluster_address=gcomm://10.0.0.1,10.0.0.2\nwsrep_node_address=10.0.0.1", None, 2),
        ("name n1\nprimary n2", "name n2\nprimary 10.0.0.2", 2),
        ("listen 10.0.0.1", "listen 10.8.0.2", 1),
        ("allow 10.0.0.2", "allow 10.8.0.1", 1),
        ("size 1\nname n1", None, 2),
        ("size 1\npeer n2", None, 2),
        ("server n1\nserver n2", "server n1\nserver n1", 1),
        ("server n1\nserver n2\nsize 1", "server n1\nserver n2\nsize 2", 3),
        ("server n1\nserver n2\nsize 1", "server n1\nserver n2", 3),
        ("listen 10.8.0.1:81", "listen 10.8.0.2:82", 1),
        ("allow 10.8.0.10", "allow 10.8.0.20", 1),
        ("allow fd00::1:5", "allow fd00::2:5", 1),
        ("ServerName n1.example.org", "ServerName n2.example.com", 1),
    ],
)
def test_a_file_may_name_the_nodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, on_n1: str, on_n2: str | None, line: int | None
) -> None:
    """`on_n2` is None for an exact copy, and `line` is None if no difference is reported."""
    file, texts = tmp_path / "web.conf", {"n1": on_n1, "n2": on_n2 or on_n1}
    monkeypatch.setattr(runtime_paths, "_RUNTIME_DIRECTORIES", ())  # The temporary directory is among them.
    answers, details = {}, {}
    for node, text in texts.items():
        file.write_text(text)
        digester = digests.FileDigester(b"salt", (node, ADDRESSES[node][0]))
        answers[node] = answer(node, file_facts.path_facts(str(file), "", digester))
    for node, also in follow_up_requests(answers).items():
        file.write_text(texts[node])
        monkeypatch.setattr(network, "list_nics", lambda node=node: (network.Nic("eth0", True, ADDRESSES[node]),))
        details[node] = look.collect_readiness(
            Look(node=node, candidates=(), salt=b"salt", marks=(node, ADDRESSES[node][0]), also=also)
        )
    assert [
        problem.localized_message.fields["where"].fields["line"] for problem in find_problems(answers, details, NOW)
    ] == ([line] if line else [])


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "expected"),
    [
        ({"n1": "127.0.1.1", "n2": "10.0.0.2"}, {"n1": "10.0.0.1", "n2": "127.0.1.1"}, []),
        ({"n1.example.org": "127.0.1.1"}, {"n1.example.org": "", "n2.example.org": "127.0.1.1"}, []),
        ({"n1": "10.0.0.1"}, {"n1": "", "n2": "10.0.0.2"}, []),
        (
            {"n1": "127.0.1.1"},
            {"n1": ""},
            ["drill.no-host"],
        ),  # The files of n2 name n1, as in `proxy_pass http://n1:81`.
        ({"n1": "127.0.1.1", "n2": "10.0.0.2"}, {"n1": "", "n2": "127.0.1.1"}, ["drill.no-host"]),
        ({"n1": "127.0.1.1"}, {"n1": "10.0.0.9"}, ["drill.other-host"]),
        ({"n1": "127.0.1.1"}, {"n1": "10.0.0.2"}, ["drill.other-host"]),
        ({"n1": "10.0.0.1"}, {"n1": "127.0.1.1"}, ["drill.other-host"]),
        ({"n1": "10.0.0.1"}, {"n1": "10.8.0.1"}, ["drill.other-host"]),
        ({"db": "127.0.1.1"}, {"db": "10.0.0.1"}, ["drill.other-host"]),
        ({"db": "10.0.0.1"}, {"db": ""}, ["drill.no-host"]),
    ],
)
def test_each_node_has_its_own_name_in_the_hosts_file(
    on_n1: dict[str, str], on_n2: dict[str, str], expected: list[str]
) -> None:
    facts = ([ReadinessFact("host", *entry) for entry in hosts.items()] for hosts in (on_n1, on_n2))
    assert codes(*facts) == expected


def test_a_follow_up_reports_the_hosts_that_its_files_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "web.conf").write_text("ServerName n2")
    monkeypatch.setattr(paths, "_UNSEARCHED_DIRECTORIES", ())
    monkeypatch.setattr(network, "hosts_file_addresses", lambda: {"n2": "127.0.1.1"})
    request = Look(node="n2", candidates=(), salt=b"", also={"web": (("path", str(tmp_path / "web.conf")),)})
    assert "n2" in [fact.name for fact in look.collect_readiness(request).services["web"].facts if fact.kind == "host"]


def input_chain(rule: str, name: str = "input") -> str:
    return f"table inet t {{\nchain {name} {{\ntype filter hook input priority filter; policy accept;\n{rule}\n}}\n}}\n"


def output_chain(rule: str) -> str:
    return input_chain(rule).replace("input", "output")


@pytest.mark.parametrize(
    ("on_n1", "on_n2", "expected"),
    [
        (input_chain("ip saddr 10.0.0.2 accept"), input_chain("ip saddr 10.0.0.1 accept"), []),
        (input_chain("ip saddr 10.0.0.1 accept"), input_chain("ip saddr 10.0.0.1 accept\nlog"), ["drill.firewall-has"]),
        (input_chain("ip saddr 10.0.0.2 accept"), input_chain("ip saddr 10.0.0.9 accept"), ["drill.firewall-has"]),
        (input_chain("ip daddr 10.0.0.1 accept"), input_chain("ip daddr 10.0.0.2 drop"), ["drill.firewall-has"]),
        (input_chain("ip saddr 10.0.0.2 accept"), input_chain("ip saddr 10.8.0.1 accept"), ["drill.firewall-has"]),
        ("", input_chain("tcp dport 22 ip saddr @addr-set-sshd reject", "f2b-chain"), []),
        (input_chain("tcp dport 22 counter packets 1 bytes 2 jump f2b-sshd"), "", []),
        ("", input_chain("tcp dport 53 accept").replace("policy accept", "policy drop"), ["readiness.firewall-opens"]),
        ("", input_chain("iif lo accept").replace("policy accept", "policy drop"), ["readiness.firewall-drops"]),
        ("", input_chain("log", "f2b-chain") + input_chain("tcp dport 443 drop"), ["drill.firewall-has"]),
        ("", output_chain("ip daddr != 127.0.0.0/8 tcp dport { 25, 587 } drop"), ["drill.firewall-has"]),
        ("", output_chain("jump mail") + "chain mail {\nreject with tcp reset\n}\n", ["drill.firewall-has"]),
        ("", output_chain("").replace("policy accept", "policy drop"), ["drill.firewall-has"]),
        (output_chain("tcp dport 25 accept\ndrop"), output_chain("drop"), ["drill.firewall-lacks"]),
        (output_chain("ip daddr 10.0.0.2 drop"), output_chain("ip daddr 10.0.0.1 drop"), []),
        (output_chain("tcp dport 25 drop\naccept"), output_chain("fib daddr type local jump DOCKER"), []),
    ],
)
def test_a_firewall_may_name_the_peer_and_ban_clients(
    monkeypatch: pytest.MonkeyPatch, on_n1: str, on_n2: str, expected: list[str]
) -> None:
    rulesets = iter((on_n1, on_n2))
    monkeypatch.setattr(permissions.shutil, "which", lambda name: name)
    monkeypatch.setattr(permissions, "output", lambda _: next(rulesets))
    assert codes(list(permissions.firewall_facts()), list(permissions.firewall_facts())) == expected


@pytest.mark.parametrize(("admitted", "missing"), [((1, 3), ""), ((1,), "10.0.0.3"), ((3,), "10.0.0.2")])
def test_a_firewall_must_admit_every_peer(admitted: tuple[int, ...], missing: str) -> None:
    owners = {f"10.0.0.{number}": f"n{number}" for number in (1, 2, 3)}
    on_n2 = [f"10.0.0.{number}" for number in admitted]
    assert first_unmatched_rule("n1", ["10.0.0.2", "10.0.0.3"], "n2", on_n2, owners) == missing


@pytest.mark.namespaces
def test_only_the_files_that_a_service_reads_are_needed() -> None:
    script = """
        mount -t tmpfs tmpfs /etc; cd /etc; mkdir -p web/conf.d web/all.d web/sites xml
        echo 'include conf.d/*.conf; include sites/*; directory /etc/web/all.d; types /etc/types; log /etc/web/a.log' >web/main
        echo 'application/xml xml; include moretypes' >types
        echo 'dumped the buffers to /srv/buffers' >web/a.log
        touch moretypes web/conf.d/a.conf web/conf.d/a.conf.disabled web/sites/a.bak web/all.d/a web/all.d/a~ web/all.d/a.dpkg-old
        mkdir web/keys; touch web/keys/a.pem web/keys/index; echo 'load /etc/web/keys/*.pem; store /etc/web/keys' >>web/main
        exec "$0" -c "$1"
    """
    program = (
        "from quorate.host.readiness.paths import ServicePathFinder; finder = ServicePathFinder(); "
        "finder.follow_parameters({'config': '/etc/web/main'}); print(*finder.paths)"
    )
    argv = ["unshare", "--mount", "--propagation", "private", "sh", "-ec", script]
    found = subprocess.run([*argv, sys.executable, program], capture_output=True, text=True, check=True).stdout
    assert {path.removeprefix("/etc/") for path in found.split()} == {
        *("web/main", "web/a.log", "types", "moretypes"),
        *("web/keys", "web/keys/a.pem", "web/keys/index"),
        *("web/conf.d", "web/conf.d/a.conf", "web/sites", "web/sites/a.bak", "web/all.d", "web/all.d/a"),
    }


@pytest.mark.parametrize(
    ("parameters", "is_debian", "file"),
    [
        ({}, True, "/etc/bind/named.conf"),
        ({}, False, "/etc/named.conf"),
        ({"named_config": "/srv/named.conf"}, True, "/srv/named.conf"),
    ],
)
def test_bind_is_tested_with_the_file_that_it_reads(
    monkeypatch: pytest.MonkeyPatch, parameters: dict[str, str], is_debian: bool, file: str
) -> None:
    monkeypatch.setattr(sandboxed_tests.shutil, "which", lambda name: name)
    monkeypatch.setattr(os.path, "isdir", lambda _: is_debian)
    assert sandboxed_tests._bind_test(parameters) == ("named-checkconf", "-z", file)


@pytest.mark.parametrize(
    ("names", "owner", "disk_gids", "expected"),
    [
        ((), "root:certs", (), []),
        (("certs",), "root:certs", (), ["drill.group-number"]),
        ((), "root:certs", (104,), ["drill.group-number"]),
        ((), "db:certs", (), ["drill.group-number"]),
    ],
)
def test_the_gid_of_a_group_with_only_local_files_may_differ(
    monkeypatch: pytest.MonkeyPatch, names: tuple[str, ...], owner: str, disk_gids: tuple[int, ...], expected: list[str]
) -> None:
    """The group `certs` is the primary group of the user `db`."""
    gid_by_user = {"root": 0, "db": 104}
    monkeypatch.setattr(pwd, "getpwnam", lambda name: pwd.struct_passwd((name, "", 0, gid_by_user[name], "", "", "")))
    monkeypatch.setattr(permissions, "group_id", {"certs": 104}.get)
    active = (
        ReadinessFact("on-disk", "/srv", "present"),
        ReadinessFact("group-number", "certs", "104"),
        *permissions.local_group_facts(names, (owner,), disk_gids),
    )
    assert codes(active, [ReadinessFact("group-number", "certs", "110")]) == expected


@pytest.mark.parametrize("owned_path", ["disk", "disk/site", "disk/site/uploads/new", "disk/key", ""])
def test_a_group_with_a_file_on_the_shared_disk_is_not_local(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owned_path: str
) -> None:
    """The service names the directory `disk/site/uploads`, and a link to `disk/key`."""
    (tmp_path / "disk/site/uploads/new").mkdir(parents=True)
    (tmp_path / "disk/key").touch()
    (tmp_path / "key").symlink_to(tmp_path / "disk/key")
    try:
        os.chown(tmp_path / owned_path, -1, 4321)
    except OSError:
        pytest.skip("The group of a file cannot be changed here.")
    disk_gids: list[int] = []
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr(permissions, "local_group_facts", lambda _names, _owners, gids: disk_gids.extend(gids) or ())
    parameters = {"root": f"{tmp_path}/disk/site/uploads", "file": f"{tmp_path}/key"}
    candidate = Candidate(id="web", standard="", agent="web", parameters=parameters, is_active=True)
    disks = {f"{tmp_path}/disk": True}
    look.collect_readiness(Look(node="n1", candidates=(candidate,), salt=b"", disks=disks, with_agents=False))
    assert (4321 in disk_gids) == bool(owned_path)


@pytest.mark.parametrize(
    ("missing", "is_reported"), [("locales-all", False), ("libc-l10n", False), ("libssl", True), ("server", True)]
)
def test_one_alternative_of_a_dependency_is_enough(
    monkeypatch: pytest.MonkeyPatch, missing: str, is_reported: bool
) -> None:
    dependencies = {"server": "libssl (>= 3), locales | locales-all", "locales-all": "libc-l10n, libssl"}
    names = ("server", "libssl", "locales", "locales-all", "libc-l10n")
    listing = "".join(f"{name}\tii \t1\t,{dependencies.get(name, '')}\n" for name in names)
    monkeypatch.setattr(packages.shutil, "which", lambda name: name)
    monkeypatch.setattr(packages, "output", lambda argv: listing if "-W" in argv else "server: /opt/server")
    facts = packages.package_facts(packages.list_installed_packages(), ("/opt/server",), ())
    answers = {"n1": answer("n1", facts, names), "n2": answer("n2", (), set(names) - {missing})}
    reported = [problem.localized_message.fields["name"] for problem in find_problems(answers, {}, NOW)]
    assert reported == [missing] * is_reported


@pytest.mark.parametrize(
    ("agent_text", "directory", "expected"),
    [
        ('mkdir -p "$MOUNTPOINT"', "new/data", []),
        ('mkdir -p "$MOUNTPOINT"', "Filesystem", ["drill.no-mount-point"]),
        ('mkdir -p "$MOUNTPOINT"', "Filesystem/data", ["drill.no-mount-point"]),
        ("mount", "new/data", ["drill.no-mount-point"]),
    ],
)
def test_a_mount_point_may_be_missing_if_its_agent_creates_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, agent_text: str, directory: str, expected: list[str]
) -> None:
    agent, mount_point = tmp_path / "Filesystem", str(tmp_path / directory)
    agent.write_text(agent_text)
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    candidate = Candidate(
        id="web", standard="ocf", agent="Filesystem", program=str(agent), parameters={"directory": mount_point}
    )
    request = Look(node="n2", candidates=(candidate,), salt=b"", disks={mount_point: False}, with_agents=False)
    standby = [fact for fact in look.collect_readiness(request).services["web"].facts if fact.kind == "mount-point"]
    assert codes([ReadinessFact("mount-point", mount_point, "folder")], standby) == expected


@pytest.mark.parametrize(
    ("triggers", "properties", "expected"),
    [
        (
            "db.socket",
            "Listen=/run/db (Stream)\nListen=[::]:3306 (Stream)\nActiveState=active",
            "readiness.socket-listens",
        ),
        ("db.socket", "Listen=[::]:3306 (Stream)\nActiveState=inactive", "drill.port-taken"),
        ("db.socket", "Listen=[::]:3307 (Stream)\nActiveState=active", "drill.port-taken"),
        ("", "", "drill.port-taken"),
    ],
)
def test_the_socket_of_a_unit_does_not_take_its_port(
    monkeypatch: pytest.MonkeyPatch, triggers: str, properties: str, expected: str
) -> None:
    monkeypatch.setattr(machine, "output", lambda argv: triggers if argv[-1] == "db.service" else properties)
    standby = (ReadinessFact("taken", "tcp * 3306", "systemd"), *machine.activating_socket_facts("db"))
    assert codes([ReadinessFact("serves", "tcp * 3306", "db")], standby) == [expected]


@pytest.mark.parametrize(
    ("on_standby", "expected"),
    [("link", []), ("nothing", ["drill.no-path"]), ("file", ["drill.mode", "readiness.other-link"])],
)
def test_a_link_to_shared_storage_may_dangle(tmp_path: Path, on_standby: str, expected: list[str]) -> None:
    link, disk, digester = tmp_path / "web.conf", tmp_path / "disk", digests.FileDigester(b"", ())
    disk.mkdir()
    (disk / "web.conf").touch()
    link.symlink_to(disk / "web.conf")

    def facts() -> list[ReadinessFact]:
        found = file_facts.path_facts(str(link), "", digester, (str(disk),))
        return [ReadinessFact(fact.kind, "/etc/web.conf", fact.value) for fact in found]

    active = facts()
    (disk / "web.conf").unlink()
    if on_standby != "link":
        link.unlink()
    if on_standby == "file":
        link.touch(0o400)
    assert codes(active, facts()) == expected


def test_a_link_to_mounted_shared_storage_has_the_facts_of_an_earlier_release(tmp_path: Path) -> None:
    """Release 0.4.0 does not treat such links specially, like `path_facts` without mount points."""
    link, disk, digester = tmp_path / "web.conf", tmp_path / "disk", digests.FileDigester(b"", ())
    disk.mkdir()
    (disk / "web.conf").touch()
    link.symlink_to(disk / "web.conf")
    assert {*file_facts.path_facts(str(link), "", digester)} <= {
        *file_facts.path_facts(str(link), "", digester, (str(disk),))
    }


@pytest.mark.parametrize("agent", ["symlink", "Dummy"])
def test_a_certificate_behind_a_link_is_checked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, agent: str) -> None:
    link, disk = tmp_path / "web.pem", tmp_path / "disk"
    disk.mkdir()
    (disk / "web.pem").write_text("-----BEGIN CERTIFICATE-----\ndamaged\n-----END CERTIFICATE-----\n")
    link.symlink_to(disk / "web.pem")
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    candidate = Candidate(id="web", standard="", agent=agent, parameters={"link": str(link)}, is_active=True)
    request = Look(node="n1", candidates=(candidate,), salt=b"", disks={str(disk): True}, with_agents=False)
    assert "drill.certificate-damaged" in codes(look.collect_readiness(request).services["web"].facts, ())


def test_only_the_target_of_a_symlink_resource_is_needed() -> None:
    parameters = {"link": "/etc/hosts", "target": "/etc/passwd"}
    candidate = Candidate(id="web", standard="ocf", agent="symlink", parameters=parameters)
    report = look.collect_readiness(Look(node="n1", candidates=(candidate,), salt=b"", with_agents=False))
    needed_paths = {fact.name for fact in report.services["web"].facts if fact.kind == "path"}
    assert "/etc/passwd" in needed_paths and "/etc/hosts" not in needed_paths
