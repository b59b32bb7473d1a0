"""Tests of how the import converts keepalived's virtual servers, routes and rules."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.migration.core import MigrationError
from quorate.migration.keepalived.daemon import Startup
from quorate.migration.keepalived.director import format_command
from quorate.tools.failure import CommandFailed

from .keepalived_pairs import IP, instance, parameters_of, plan_of

SERVER = f"virtual_server {IP} 80 {{\nha_suspend\nreal_server 192.0.2.11 80 {{\nTCP_CHECK {{\n}}\n}}\n}}\n"


@pytest.mark.parametrize(
    ("line", "route"),
    [
        ("0.0.0.0/0 gw 192.0.2.9 table 100", "0.0.0.0/0 via 192.0.2.9 table 100"),
        ("src 192.0.2.1 to 10.0.0.0/8 oif eth0 no_track", "10.0.0.0/8 src 192.0.2.1 dev eth0 scope global"),
        ("default via fe80::1 dev eth0 append", "inet6 append default via fe80::1 dev eth0"),
        ("blackhole default6", "inet6 blackhole default"),
        ("10.0.0.0/8 via 192.0.2.8 or 192.0.2.9", "10.0.0.0/8 nexthop via 192.0.2.8 nexthop via 192.0.2.9"),
    ],
)
def test_a_route_is_rewritten_for_ip(tmp_path: Path, line: str, route: str) -> None:
    cib = plan_of(tmp_path, instance(100, f"virtual_routes {{ {line} }}"), instance(90)).initial_cib
    assert [parameters_of(cib, "routes-web", node) for node in ("n1", "n2")] == [{"routes": route}, {}]


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("via 192.0.2.9", "no destination"),
        ("10.0.0.0/8 via", "`via`"),
        ("10.0.0.0/8 via fe80::1", "`fe80::1`"),
        ("10.0.0.0/8 dev a;default", "`a;default`"),
        ("10.0.0.0/8 encap mpls 1", "`encap`"),
        ("10.0.0.0/8 or 192.0.2.9", "`or`"),
        ("\n~SEQ(N, 257) blackhole fd00::$N\n", "at most 256"),
    ],
)
def test_a_route_that_would_change_is_refused(tmp_path: Path, line: str, problem: str) -> None:
    with pytest.raises(MigrationError, match=rf"keepalived.conf:\d.*{problem}"):
        plan_of(tmp_path, instance(100, f"virtual_routes {{ {line} }}"), instance(90))


def test_rules_get_keepaliveds_default_priorities(tmp_path: Path) -> None:
    conf = "static_rules { fwmark 1 lookup 5 }\n" + instance(100, "virtual_rules {", "fwmark 2", "from fd00::1", "}")
    cib = plan_of(tmp_path, conf, conf).initial_cib
    assert parameters_of(cib, "static-routes", "n1") == {"rules": "fwmark 1 table 5 priority 16384", "keep": "true"}
    assert parameters_of(cib, "routes-web", "n1") == {
        "rules": "fwmark 2 priority 16383; inet6 from fd00::1 priority 16384"
    }


def test_the_addresses_need_the_link_of_a_tracked_route(tmp_path: Path) -> None:
    conf = instance(100, "virtual_routes {", "10.1.0.0/16 dev eth1", "10.2.0.0/16 dev eth2 no_track", "}")
    cib = plan_of(tmp_path, conf, conf).initial_cib
    assert [pair.get("value") for pair in cib.root.iterfind(".//nvpair[@name='interface']")] == ["eth1"]


@pytest.mark.parametrize(
    ("global_line", "instance_line", "sync_id"),
    [
        ("lvs_sync_daemon eth1 web", "", "3"),
        ("lvs_sync_daemon eth1 web 7", "", "7"),
        ("lvs_sync_daemon eth1 id 0 inst web", "", "0"),
        ("", "lvs_sync_daemon_interface eth1", "3"),
        ("lvs_sync_daemon eth1 id 7 port 9000", "", None),
    ],
)
def test_only_a_sync_daemon_of_an_instance_is_converted(
    tmp_path: Path, global_line: str, instance_line: str, sync_id: str | None
) -> None:
    conf = f"global_defs {{\n{global_line}\n}}\n{instance(100, instance_line)}{SERVER}"
    sync = {"sync_interface": "eth1", "sync_id": sync_id} if sync_id else {}
    assert parameters_of(plan_of(tmp_path, conf, conf).initial_cib, "ipvs", "n2") == {"command": "keepalived", **sync}


@pytest.mark.parametrize("peer_server", [SERVER, ""], ids=["both", "one"])
def test_the_addresses_need_a_director_that_all_nodes_have(tmp_path: Path, peer_server: str) -> None:
    plan = plan_of(tmp_path, instance(100) + SERVER, instance(90) + peer_server)
    assert len(plan.initial_cib.root.findall(".//rsc_colocation[@with-rsc='ipvs-clone']")) == bool(peer_server)
    text = "\n".join(map(str, plan.differences))
    assert "systemctl reload keepalived-ipvs" in text and "(ha_suspend)" not in text
    assert ("no virtual_server on n2" in text) != bool(peer_server)


def test_the_director_gets_the_file_and_the_options_of_the_running_keepalived() -> None:
    arguments = ("-nDf", "my conf", "--pid", "/run/k.pid", "-S3", "--config-id", "a", "--dont-fork")
    assert (
        format_command(Startup(program="/opt/keepalived", arguments=arguments, directory="/etc"), "ipvs")
        == "/opt/keepalived --log-detail '--use-file=/etc/my conf' --log-facility=3 --config-id=a"
    )
    for option in ("-DP", "--namespace=other"):
        with pytest.raises(CommandFailed):
            format_command(Startup(program="keepalived", arguments=(option,)), "ipvs")
