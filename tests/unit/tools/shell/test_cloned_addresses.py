"""A globally unique clone of a virtual IP is served by SharedAddress, or refused so that the address stays served."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.cib.resolved import resolve_resource
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from quorate.tools.shell import cloned_addresses
from tests.unit.tools.apply.desk import Desk, document

from .shells import ADDRESS_AGENTS, Done, Shell, install_agents

VIP = "primitive vip IPaddr2 params ip=10.0.0.100 op monitor interval=10s"
CLONE = "clone shared vip meta clone-max=2 clone-node-max=1 globally-unique=true"
NO_FENCING = "property stonith-enabled=false\n"


@pytest.fixture
def desk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Desk:
    monkeypatch.setattr(cloned_addresses, "has_nft", lambda environ: True)
    desk = Desk(tmp_path, monkeypatch)
    install_agents(desk.shell.agents, ADDRESS_AGENTS)
    assert desk.shell.configure(NO_FENCING).code == 0
    return desk


def serve(desk: Desk, *lines: str) -> Shell:
    done = desk.shell.configure(*lines)
    assert done.code == 0, done.err
    desk.settle()
    return desk.shell


def agent(done: Done) -> str | None:
    return done.find(".//primitive[@id='vip']").get("type")


@pytest.mark.parametrize("name", ["IPaddr2", "ocf:quorate:address"])
def test_the_classic_line_changes_the_agent_and_says_so(desk: Desk, name: str) -> None:
    done = serve(desk, VIP.replace("IPaddr2", name)).run("configure", *CLONE.split())
    assert (done.code, agent(done), done.err) == (0, "SharedAddress", "")
    assert "INFO: vip is now served by ocf:quorate:SharedAddress" in done.out


def test_the_parameters_are_mapped(desk: Desk) -> None:
    parameters = "nic=eth0:web cidr_netmask=255.255.255.0 mac=01:00:5e:00:00:01 clusterip_hash=sourceip arp_count=3"
    done = desk.shell.configure(VIP.replace(" op ", f" {parameters} op "), CLONE)
    assert done.code == 0 and "(dropped: arp_count)" in done.out
    assert resolve_resource(done.find(".//primitive[@id='vip']")).parameters() == {
        "ip": "10.0.0.100",
        "nic": "eth0",
        "cidr_netmask": "24",
        "mac": "01:00:5e:00:00:01",
        "hash": "sourceip",
    }


def test_a_cloned_group_and_a_loaded_file_are_converted_too(desk: Desk) -> None:
    shell = serve(desk, VIP, "primitive web Dummy op monitor interval=10s", "group site vip web")
    done = shell.run("configure", "load", "update", "-", stdin=CLONE.replace(" vip ", " site "))
    assert (done.code, agent(done)) == (0, "SharedAddress")
    again = shell.run("configure", "load", "update", "-", stdin=VIP)
    assert (again.code, agent(again)) == (0, "SharedAddress")


@pytest.mark.parametrize(
    "parameters, clone, reason",
    [
        ("ip=2001:db8::100", CLONE, "only with IPv4"),
        ("ip=10.0.0.100 lvs_support=true", CLONE, "nothing like lvs_support=true"),
        ("ip=10.0.0.100 mac=02:00:00:00:00:01", CLONE, "multicast"),
        ("ip=10.0.0.100 cidr_netmask=99", CLONE, "valid address and netmask"),
        ("ip=10.0.0.100", CLONE.replace("clone-max=2", "clone-max=65"), "at most clone-max=64"),
        ("ip=10.0.0.100", "clone shared vip", "globally-unique=true"),
    ],
)
def test_a_clone_that_cannot_be_served_is_refused(desk: Desk, parameters: str, clone: str, reason: str) -> None:
    shell = serve(desk, VIP.replace("ip=10.0.0.100", parameters))
    before = shell.path.read_text()
    done = shell.run("configure", *clone.split())
    assert (done.code, done.text) == (1, before) and reason in done.err
    forced = shell.run("-F", "configure", *clone.split())
    assert (forced.code, agent(forced)) == (0, "IPaddr2")
    assert shell.configure("primitive other Dummy").code == 0, "the forced clone does not block later changes"


def test_a_machine_without_nft_refuses(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cloned_addresses, "has_nft", lambda environ: False)
    done = serve(desk, VIP).run("configure", *CLONE.split())
    assert (done.code, agent(done)) == (1, "IPaddr2") and "nftables" in done.err


def test_instances_with_addresses_of_their_own_stay_with_ipaddr2(desk: Desk) -> None:
    done = desk.shell.configure(VIP.replace(" op ", " unique_clone_address=true op "), CLONE)
    assert (done.code, agent(done), done.out, done.err) == (0, "IPaddr2", "", "")


def test_a_refused_commit_leaves_the_staged_agent_as_typed(desk: Desk) -> None:
    done = desk.shell.configure(VIP, CLONE, "primitive bad Dummy params nonsense=1", "commit", "show vip", "refresh")
    assert "primitive vip IPaddr2" in done.out and "is now served" not in done.out


@pytest.mark.parametrize("meta, successor", [("", "IPaddr2"), ("meta overlap=harmless", "address")])
def test_deleting_the_stopped_clone_gives_an_ordinary_address(desk: Desk, meta: str, successor: str) -> None:
    shell = serve(desk, f"{VIP} {meta}", CLONE)
    refused = shell.run("configure", "delete", "shared")
    assert (refused.code, agent(refused)) == (1, "SharedAddress") and "resource stop shared" in refused.err
    assert shell.run("resource", "stop", "shared").code == 0
    desk.settle()
    done = shell.run("configure", "delete", "shared")
    assert (done.code, agent(done)) == (0, successor) and "no longer shared" in done.out
    desk.settle()
    assert "is running on" in shell.run("resource", "status", "vip").out


def test_apply_converts_once(desk: Desk) -> None:
    desk.applied(document(f"{NO_FENCING}{VIP}\n"))
    first = desk.applied(document(f"{NO_FENCING}{VIP}\n{CLONE}\n"))
    assert any("is now served by ocf:quorate:SharedAddress" in warning for warning in first["warnings"])
    assert 'type="SharedAddress"' in desk.shell.path.read_text()


def test_apply_refuses_what_cannot_be_shared(desk: Desk) -> None:
    assert "only with IPv4" in desk.refused(document(f"{VIP.replace('10.0.0.100', '2001:db8::1')}\n{CLONE}\n"))


def test_xml_from_other_tools_is_not_rewritten_but_reported(desk: Desk) -> None:
    xml = (
        '<clone id="shared"><meta_attributes id="m"><nvpair id="u" name="globally-unique" value="true"/></meta_attributes>'
        '<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="i">'
        '<nvpair id="ip" name="ip" value="10.0.0.100"/></instance_attributes></primitive></clone>'
    )
    for words in (("cibadmin", "--create", "-o", "resources", "-X", xml), ("crm_verify", "-LV")):
        call, _, err = capturing_invocation(*words, environ=desk.shell.environ)
        pacemaker_commands.execute(call)
    assert "vip cannot be shared" in err.getvalue()
    assert agent(desk.shell.configure("primitive other Dummy")) == "IPaddr2"
    assert "use ocf:quorate:SharedAddress" in desk.shell.run("configure", "verify").err
