"""What `quorate import --from keepalived` makes of the files of a pair, and which ones it refuses."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from quorate.migration.core import MigrationError
from quorate.migration.keepalived import addresses
from quorate.model.cib.overlap import has_only_harmless_services
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.pacemaker_commands.crm_verify import verify_cib
from tests.messages import has_message

from .keepalived_pairs import IP, Command, instance, parameters_of, plan_of, script, write_pair

BACKUP = instance(90)
TRACK = "track_script { alive }"


def test_a_pair_with_all_features_becomes_a_valid_harmless_configuration(tmp_path: Path) -> None:
    def conf(priority: int, nic: str) -> str:
        return (
            "global_defs {\nscript_user nobody\nenable_script_security\n}\n"
            + script(
                "alive", "interval 2", "rise 3", "fall 4", "user daemon adm", command="/bin/test 'a b' = \\\"c d\\\""
            )
            + "vrrp_track_process proxy { process haproxy }\n"
            + 'vrrp_sync_group both {\ngroup { web inner }\nnotify "/bin/echo x" root\n}\n'
            + instance(priority, TRACK, "notify_master /bin/true", address=f"{IP} label {nic}:1", nic=nic)
            + instance(priority, "track_process { proxy }", name="inner", address="2001:db8::1 dev eth7")
        )

    cib = plan_of(tmp_path, conf(100, "eth0"), conf(90, "ens3")).initial_cib
    assert verify_cib(cib.serialize(), time.time())[0] == []
    assert has_only_harmless_services(cib.root)
    members = [member.get("id") for member in cib.configuration.iterfind("resources/group/primitive")]
    assert members == [f"ip-{IP}", "ip-2001_db8__1", "notify-both"]
    assert parameters_of(cib, f"ip-{IP}", "n1") == {"ip": IP, "cidr_netmask": "32", "nic": "eth0", "iflabel": "1"}
    assert parameters_of(cib, f"ip-{IP}", "n2")["nic"] == "ens3"
    assert parameters_of(cib, "ip-2001_db8__1", "n2")["cidr_netmask"] == "128"
    assert parameters_of(cib, "check-alive", "n1") == {
        **{"name": "check-alive", "script": "/bin/test 'a b' = 'c d'", "user": "daemon:adm"},
        **{"timeout": "2", "rise": "3", "fall": "4", "secure": "true"},
    }
    assert parameters_of(cib, "check-proxy", "n1")["process"] == "haproxy"
    assert parameters_of(cib, "link-eth0", "n1")["interface"] == "eth0"  # VRRP ran there, and the address is elsewhere.
    assert parameters_of(cib, "notifier-both", "n2")["scripts"] == (
        "instance=web priority=90 notify_master=/bin/true notify_master_user=nobody "
        "group=both notify='/bin/echo x' notify_user=root"
    )


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "gbk", "latin-1"])
def test_encodings_and_glued_comments_change_nothing(tmp_path: Path, encoding: str, line_end: str) -> None:
    glued = instance(100).replace("web {", "web{").replace("100\n", "100#主é\n").replace("eth0", '"eth0"!é')
    data = glued.replace("\n", line_end).encode(encoding, "replace")
    expected = plan_of(tmp_path, instance(100), BACKUP).initial_cib.serialize()
    assert plan_of(tmp_path, data, BACKUP).initial_cib.serialize() == expected


def test_variables_conditions_and_the_includes_of_a_copy_are_resolved(tmp_path: Path) -> None:
    for node in ("n1", "n2"):
        (tmp_path / node / "conf.d").mkdir(parents=True)
        (tmp_path / node / "conf.d/web.conf").write_text("include values\n" + instance(7).replace("7", "${RANK}"))
        (tmp_path / node / "conf.d/values").write_text("@n1 $RANK=100\n@^n1 $RANK=90\n")
    cib = plan_of(tmp_path, "include conf.d/*.conf\n", "include /etc/keepalived/conf.d/*.conf\n").initial_cib
    assert cib.serialize() == plan_of(tmp_path, instance(100), BACKUP).initial_cib.serialize()


@pytest.mark.parametrize(
    ("text", "line", "code"),
    [
        *(
            (instance(100, nic=nic), 2, "conversion.template")
            for nic in ("{{ nic }}", "${NIC}", "<%= @nic %>", "<nic>")
        ),
        (instance(100, "use_vmac"), 6, "conversion.virtual-mac"),
        (instance(100, address=f"{IP} use_vmac"), 5, "conversion.virtual-mac"),
        (instance(100, "vrf blue"), 6, "conversion.unsupported"),
        (instance(100, address=""), 1, "conversion.no-address"),
        (instance(100, address=f"{IP} peer 192.0.2.7"), 5, "conversion.address-option"),
        (instance(100, address="192.0.2.101"), 1, "conversion.no-counterpart"),
        (instance(100, "unicast_peer {\n192.0.2.2\n192.0.2.3\n192.0.2.4\n}"), 1, "conversion.missing-peers"),
        (instance(100, "@n3 nopreempt"), 6, "conversion.other-host"),
        (script("alive", command="/bin/echo \\n") + instance(100, TRACK), 2, "conversion.bad-command"),
        (script("alive", command="a" * 1024) + instance(100, TRACK), 2, "conversion.long-line"),
        ("global_defs {\n" + instance(100), 1, "conversion.no-closing-brace"),
        ("global_defs {\n" + instance(100) + "}", 2, "conversion.hidden-instance"),
        (instance(100, "virtual_router_id 256"), 6, "vrrp.out-of-range"),
        (instance(100, address="192.0.2"), 5, "vrrp.no-address"),
        (instance(100, "notify /bin/true", name="web\x1b[2J"), 1, "conversion.bad-text"),
        (instance(100, "track_interface { eth\x011 }"), 6, "conversion.bad-text"),
        (instance(100, "notify /bin/true", name="主机").encode("gbk"), 6, "conversion.bad-name"),
        (instance(100) + instance(100, name="again"), 1, "conversion.twice"),
        ("include keepalived.conf\n", 1, "vrrp.includes-itself"),
        ("include missing.conf\n", 1, "vrrp.not-here"),
    ],
)
def test_a_refusal_names_the_place_and_the_reason(tmp_path: Path, text: str | bytes, line: int, code: str) -> None:
    with pytest.raises(MigrationError) as refusal:
        plan_of(tmp_path, text, BACKUP)
    assert str(refusal.value).startswith(f"{tmp_path}/n1/keepalived.conf:{line}: ")
    assert has_message(str(refusal.value), code)


@pytest.mark.parametrize(
    ("text", "reason"),
    [("include *\n" * 3, "includes itself"), ("include /srv/more.conf\n", "on the other node"), ("a\0b\0", "UTF-")],
)
def test_a_copy_that_cannot_be_read_is_refused(tmp_path: Path, text: str, reason: str) -> None:
    with pytest.raises(CommandFailed, match=reason):
        plan_of(tmp_path, BACKUP, text)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (script("alive", "weight -5", "interval 5") + instance(100, TRACK), "weight-too-small"),
        (script("alive", "weight -50") + instance(255, TRACK), "weight-ignored"),
        (instance(100, TRACK), "undefined-check"),
        (instance(100, "state MASTER", "nopreempt"), "nopreempt-ignored"),
        (instance(100, "smtp_alert"), "mail"),
        (instance(100, "nopremt"), "unknown"),
        ("global_defs { vrrp_strict }\n" + instance(100), "strict"),
    ],
)
def test_a_difference_is_reported(tmp_path: Path, text: str, code: str) -> None:
    (difference,) = plan_of(tmp_path, text, BACKUP).differences
    assert has_message(str(difference), f"conversion.{code}")


@pytest.mark.parametrize(
    ("command", "imported"),
    [
        ("</dev/tcp/127.0.0.1/80", "/bin/sh -c '</dev/tcp/127.0.0.1/80'"),
        ("timeout 1 bash -ec '</dev/tcp/::1/80'", "timeout 1 bash -ec '</dev/tcp/::1/80'"),
        ('sh -c \\"ss -l | grep 80\\"', "sh -c 'ss -l | grep 80'"),
    ],
)
def test_shell_syntax_that_all_versions_treat_alike_is_imported(tmp_path: Path, command: str, imported: str) -> None:
    text = script("alive", command=command) + instance(100, TRACK)
    assert parameters_of(plan_of(tmp_path, text, text).initial_cib, "check-alive", "n1")["script"] == imported


@pytest.mark.parametrize(
    "text",
    [script("alive", "user absent7") + instance(100, TRACK), instance(100, "notify_master /bin/echo absent7")],
)
def test_a_script_whose_user_is_missing_is_reported(tmp_path: Path, text: str) -> None:
    assert "no user absent7" in str(plan_of(tmp_path, text, BACKUP).differences[-1])


@pytest.fixture
def command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Command:
    monkeypatch.setattr(addresses, "machine_addresses", lambda _: [])
    return Command(tmp_path)


def test_multicast_needs_the_address_of_the_peer(tmp_path: Path, command: Command) -> None:
    write_pair(tmp_path, instance(100), BACKUP)
    code, output = command("--peer", "n2")
    assert code == Exit.USAGE and "--peer n2=ADDRESS" in output and "5405" in output
    assert "is a virtual IP" in command("--peer", f"n2={IP}", "--node", "n1=192.0.2.1")[1]


def test_the_files_are_written_kept_on_a_second_run_and_undone(tmp_path: Path, command: Command) -> None:
    write_pair(tmp_path, instance(100, "unicast_peer { 192.0.2.2 }"), instance(90, "unicast_peer { 192.0.2.1 }"))
    code, output = command("--peer", "n2", "--dry-run")
    assert code == 0 and '{ "n1" = "192.0.2.1", "n2" = "192.0.2.2" }' in output
    assert "n1 does not hold it now, although n1 is preferred" in output
    assert sorted(path.name for path in tmp_path.iterdir()) == ["n1", "n2"]
    assert command("--peer", "n2")[0] == 0 and (tmp_path / "state/cib/cib-1.xml").exists()
    key = (tmp_path / "key").read_text()
    assert command("--peer", "n2")[0] == 0 and (tmp_path / "key").read_text() == key
    assert command("--peer", "n2=192.0.2.3")[0] == Exit.EXISTS
    assert command("manage")[0] == Exit.DISCONNECT
    assert command("--undo")[0] == 0
    assert not any((tmp_path / name).exists() for name in ("quorate.toml", "key", "state/cib/cib-1.xml"))


def test_a_node_may_list_itself_as_a_peer(tmp_path: Path, command: Command) -> None:
    peers = "unicast_peer {\n192.0.2.1\n192.0.2.2\n}"
    write_pair(tmp_path, *(instance(100, f"unicast_src_ip 192.0.2.{number}", peers) for number in (1, 2)))
    code, output = command("--peer", "n2", "--dry-run")
    assert code == 0 and '{ "n1" = "192.0.2.1", "n2" = "192.0.2.2" }' in output


def test_a_virtual_ip_that_is_the_machines_own_address_needs_force(
    tmp_path: Path, command: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    own = addresses.MachineAddress(ip=IP, prefix_length=24, nic="eth0")
    monkeypatch.setattr(addresses, "machine_addresses", lambda _: [own])
    write_pair(tmp_path, instance(255, address=IP), instance(90, address=IP))
    nodes = ("--node", "n1=198.51.100.1", "--peer", "n2=198.51.100.2")
    assert command(*nodes)[0] == Exit.UNSAFE and not (tmp_path / "quorate.toml").exists()
    assert command(*nodes, "--force")[0] == 0
