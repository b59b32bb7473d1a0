"""Tests for changing the settings of a running Corosync: which configuration files it gets in turn, and what is kept of
its file.
"""

from __future__ import annotations

import re

import msgspec
import pytest

from quorate.model.arbiters import Arbiter
from quorate.model.sentences import say
from quorate.model.settings import ConfiguredNode, Quorum, Settings, UdpLink
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.corosync_change import plan_reloads, update_pings
from tests.messages import pattern_of

from .corosync_conf_helpers import parsed

EXTRA = """
quorum {
    device {
        model: net
    }
}
# of the house
"""


def with_links(*links: UdpLink) -> Settings:
    return msgspec.structs.replace(parsed(), links=links)


def moved(link: UdpLink, port: int = 0) -> UdpLink:
    addresses = {name: address.replace("10.", "172.") for name, address in link.addresses.items()}
    return msgspec.structs.replace(link, addresses=addresses, port=port or link.port)


NET0, NET1 = (link for link in parsed().links if isinstance(link, UdpLink))
FILE = corosync_conf.format_conf(parsed()) + EXTRA


def test_a_file_that_already_matches_is_left_alone() -> None:
    assert plan_reloads(FILE, parsed(), parsed()).step_texts == ()


@pytest.mark.parametrize("port", ["high", "9" * 5000], ids=["word", "huge"])
def test_a_port_that_is_not_a_number_is_corrected(port: str) -> None:
    damaged = FILE.replace(f"mcastport: {NET1.port}", f"mcastport: {port}")
    assert damaged != FILE
    assert corosync_conf.check_conf(plan_reloads(damaged, parsed(), parsed()).final_text, parsed()) == []


def test_nodes_links_and_times_are_written_and_the_rest_stays() -> None:
    four = msgspec.structs.replace(
        parsed(2000),
        nodes=(*parsed().nodes, ConfiguredNode(name="d", id=4)),
        links=(msgspec.structs.replace(NET0, addresses={**NET0.addresses, "d": "10.0.0.4"}),),
    )
    plan = plan_reloads(FILE, parsed(), four)
    assert plan.step_texts == (plan.final_text,) and plan.problem is None
    assert corosync_conf.check_conf(plan.final_text, four) == []
    assert (
        "model: net" in plan.final_text
        and "# of the house" in plan.final_text
        and "crypto_hash: sha256" in plan.final_text
    )
    assert (
        plan.final_text.count("token:") == 1
        and plan.final_text.count("Together") == 1
        and "ring1_addr" not in plan.final_text
    )
    assert plan_reloads(plan.final_text, four, four).step_texts == ()


def test_an_arbiter_takes_the_veto_from_votequorum() -> None:
    """Votequorum would stop the node that the arbiter lets continue. Without the arbiter, its veto applies again."""
    alone = msgspec.structs.replace(parsed(links=1), nodes=parsed().nodes[:2], quorum=Quorum())
    helped = msgspec.structs.replace(alone, arbiters=(Arbiter(name="q", kind="lock"),))
    file = corosync_conf.format_conf(alone)
    (with_arbiter,) = plan_reloads(file, alone, helped).step_texts
    assert (
        "two_node: 1" not in file
        and "two_node: 1" in with_arbiter
        and plan_reloads(with_arbiter, helped, helped).step_texts == ()
    )
    (back,) = plan_reloads(with_arbiter, helped, alone).step_texts
    assert "two_node: 1" not in back


def test_a_link_with_other_addresses_is_removed_and_added_while_another_stays() -> None:
    following = with_links(moved(NET0), NET1)
    first, last = plan_reloads(FILE, parsed(), following).step_texts
    assert "ring0_addr" not in first and "ring1_addr: 10.1.0.1" in first and "expected_votes: 3" in first
    assert corosync_conf.check_conf(last, following) == [] and "expected_votes" not in last


@pytest.mark.parametrize("following", [with_links(moved(NET0), moved(NET1)), with_links(moved(NET0))])
def test_without_another_link_it_waits_for_the_next_start(following: Settings) -> None:
    plan = plan_reloads(FILE, parsed(), following)
    assert plan.step_texts == () and plan.problem == say(
        "conf.link-moved", links=tuple(link.name for link in following.links)
    )
    assert corosync_conf.check_conf(plan.final_text, following) == []


def test_link_0_cannot_be_removed() -> None:
    with pytest.raises(ValueError, match=pattern_of("conf.no-first-link")):
        plan_reloads(FILE, parsed(), with_links(NET1))


def test_the_users_own_times_stay_while_the_token_does() -> None:
    own = FILE.replace("token: 454", "token: 700")
    plan = plan_reloads(own, parsed(), with_links(NET0))
    assert "token: 700" in plan.final_text
    assert "token: 700" not in plan_reloads(own, parsed(), msgspec.structs.replace(parsed(), token_ms=3000)).final_text


def former(token_ms: int = 1000, links: int = 2) -> str:
    """Return a corosync.conf as earlier versions wrote it."""
    text = corosync_conf.format_conf(parsed(token_ms, links)) + EXTRA
    text = re.sub(r"    (link_mode|token_retransmits_before_loss_const): .*\n", "", text)
    timeout = min(250, token_ms // 4)
    text = re.sub(r"knet_ping_timeout: .*", f"knet_ping_timeout: {timeout}", text)
    return re.sub(r"knet_ping_interval: .*", f"knet_ping_interval: {timeout // 5}", text)


@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize("token_ms", [200, 500, 1000, 3000])
def test_the_times_of_an_earlier_version_are_corrected(token_ms: int, links: int) -> None:
    chosen = parsed(token_ms, links)
    text = update_pings(former(token_ms, links), chosen)
    assert {problem.description.code for problem in corosync_conf.check_conf(text, chosen)} <= {"conf.switched-off"}
    assert (
        "link_mode: active" in text and "model: net" in text and "# of the house" in text and text.count(" token:") == 1
    )
    assert update_pings(text, chosen) == text
    assert plan_reloads(former(token_ms, links), chosen, chosen).final_text == text, (
        "and with the next change of the settings"
    )


def test_times_set_by_an_administrator_stay_at_a_start() -> None:
    own = FILE.replace("knet_ping_timeout: 700", "knet_ping_timeout: 400")
    assert update_pings(own, parsed()) == own
    assert update_pings("totem {", parsed()) == "totem {"
    broken = former().replace("aes256", "none")
    assert update_pings(broken, parsed()) == broken


def test_pings_fit_the_number_of_links() -> None:
    single_link = plan_reloads(FILE, parsed(), parsed(links=1)).final_text
    assert "knet_ping_timeout: 2000" in single_link
    two = plan_reloads(single_link, parsed(links=1), parsed()).final_text
    assert two.count("knet_ping_timeout: 700") == 2
    own = FILE.replace("knet_ping_timeout: 700", "knet_ping_timeout: 600")
    longer = parsed(3000)
    assert plan_reloads(own, parsed(), longer).final_text.count("knet_ping_timeout: 600") == 2, (
        "a person's own serve as well"
    )
    assert "knet_ping_timeout: 400" not in plan_reloads(own.replace("600", "400"), parsed(), longer).final_text


def test_corosync_is_found_among_the_sockets() -> None:
    line = "0000000007cec385: 00000002 00000000 00010000 0001 01 3669916 "
    assert corosync_conf.has_cmap_socket(["Num RefCount", line + "@cmap"]) and corosync_conf.has_cmap_socket(
        [line + "@cmap@@@@@@"]
    )
    assert not corosync_conf.has_cmap_socket([line + "@cpg@@@@", line])


@pytest.mark.parametrize("place", ["/tmp", "/run", "/var/run", "/my run"])
def test_corosync_is_found_where_its_sockets_are_files(place: str) -> None:
    line = "00000000f942426: 00000002 00000000 00010000 0001 01 13561609 "
    assert corosync_conf.has_cmap_socket([line + "/tmp/cfg", f"{line}{place}/cmap"])
    others = ["/tmp/cmap.old", "/tmp/mycmap", "cmap", "/cmap/x"]
    assert not corosync_conf.has_cmap_socket([line + other for other in others])
    assert not corosync_conf.has_cmap_socket([line.replace("00010000", "00000000") + "/tmp/cmap"]), "a connection to it"


def pair(quorum: Quorum) -> Settings:
    whole = parsed()
    links = tuple(
        msgspec.structs.replace(link, addresses={name: link.addresses[name] for name in "ab"}) for link in (NET0, NET1)
    )
    return msgspec.structs.replace(whole, nodes=whole.nodes[:2], links=links, quorum=quorum)


@pytest.mark.parametrize("decides", ["arbiter", "tie breaker"])
def test_votequorum_takes_nothing_from_one_of_two_nodes_whose_quorum_others_decide(decides: str) -> None:
    """Votequorum knows nothing of arbiters or the tie-breaker. Its veto would stop the services of the node that may
    continue.
    """
    before = pair(Quorum(two_node=True, wait_for_all=True))
    after = pair(Quorum(auto_tie_breaker=decides == "tie breaker", wait_for_all=False))
    if decides == "arbiter":
        after = msgspec.structs.replace(after, arbiters=(Arbiter(name="office", kind="lock"),))
    for text in (
        corosync_conf.format_conf(after),
        plan_reloads(corosync_conf.format_conf(before), before, after).final_text,
    ):
        assert text.count("two_node: 1") == 1 and text.count("wait_for_all: 0") == 1 and "wait_for_all: 1" not in text
        assert corosync_conf.check_conf(text, after) == []
    (problem,) = corosync_conf.check_conf(corosync_conf.format_conf(after).replace("two_node: 1", ""), after)
    assert problem.description == say("conf.two-node-decided")
    with_device = plan_reloads(corosync_conf.format_conf(pair(Quorum())) + EXTRA, pair(Quorum()), after).final_text
    assert "two_node" not in with_device, "Corosync refuses both"
