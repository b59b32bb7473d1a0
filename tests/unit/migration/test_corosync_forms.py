"""Tests of importing corosync.conf in its historical formats: the resulting settings, and the printed notes."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from quorate.migration.core import MigrationError
from quorate.migration.core.corosync import ImportedSettings, convert_corosync_conf
from quorate.migration.core.members import NodeLookup
from quorate.model.sentences import Sentence
from quorate.model.settings import UdpLink
from quorate.model.settings.corosync import parse_conf
from quorate.model.words import LocalizedError, in_words

PLAIN = """
totem {
    version: 2
    cluster_name: shop
    transport: knet
    secauth: on
}
nodelist {
    node {
        name: n1
        nodeid: 1
        ring0_addr: 10.0.0.1
        ring1_addr: fd00::1
    }
    node {
        name: n2
        nodeid: 2
        ring0_addr: 10.0.0.2
        ring1_addr: fd00::2
    }
}
quorum {
    provider: corosync_votequorum
    two_node: 1
}
"""
THIRD = """
    node {
        name: n3
        nodeid: 3
        ring0_addr: 10.0.0.3
        ring1_addr: fd00::3
    }
}
quorum {"""
HOSTS = {"n1": "10.0.0.1", "n2.example.net": "10.0.0.2", "n2": "10.0.0.2", "n3": "10.0.0.3", "here": "127.0.1.1"}


def take(text: str, names: Mapping[str, str] | None = None, node: str = "n1") -> ImportedSettings:
    known = NodeLookup(names=names or {}, resolve_host=lambda host: HOSTS.get(host, ""), source="corosync.conf")
    return convert_corosync_conf(
        parse_conf(text, "corosync.conf"), known, node=node, cluster="", target_file="quorate.toml"
    )


def three(quorum: str) -> str:
    return PLAIN.replace("}\nquorum {", THIRD).replace("two_node: 1", quorum)


def said(found: ImportedSettings) -> str:
    return "\n".join(map(str, found.differences))


def codes(found: ImportedSettings) -> set[str]:
    return {
        difference.consequence.code for difference in found.differences if isinstance(difference.consequence, Sentence)
    }


def addresses(found: ImportedSettings) -> list[dict[str, str]]:
    return [dict(link.addresses) for link in found.settings.links if isinstance(link, UdpLink)]


def test_a_usual_corosync_conf_is_imported() -> None:
    imported = take(PLAIN)
    settings = imported.settings
    assert (settings.cluster, settings.node, settings.token_ms) == ("shop", "n1", 6600)
    assert [(node.name, node.id, node.votes) for node in settings.nodes] == [("n1", 1, 1), ("n2", 2, 1)]
    assert addresses(imported) == [{"n1": "10.0.0.1", "n2": "10.0.0.2"}, {"n1": "fd00::1", "n2": "fd00::2"}]
    assert [link.port for link in settings.links if isinstance(link, UdpLink)] == [5405, 5406]
    assert settings.quorum.two_node and settings.quorum.wait_for_all
    [only] = imported.differences
    assert only.place == "totem.token"
    assert str(only) == (
        "totem.token: a node may be silent for 6600 ms (token_ms): Corosync's default token plus its consensus"
    )
    assert in_words(only.consequence, "chinese").startswith("节点最多可以 6600 毫秒")


def test_every_node_gets_the_same_settings_except_for_its_name() -> None:
    assert take(PLAIN).settings.digest() == take(PLAIN, node="n2").settings.digest()


def test_all_options_of_quorum() -> None:
    quorum = take(
        three(
            "wait_for_all: 1\n last_man_standing: 1\n last_man_standing_window: 20000\n auto_tie_breaker: 1\n"
            " auto_tie_breaker_node: 3 1\n expected_votes: 5\n allow_downscale: 1"
        )
    )
    settings = quorum.settings.quorum
    assert settings.wait_for_all and settings.last_man_standing and settings.last_man_standing_window_ms == 20_000
    assert settings.tie_breakers(quorum.settings.nodes) == ("n3", "n1")
    assert "quorum.expected_votes: is 5; here the votes of the listed nodes count, 3" in said(quorum)
    assert codes(quorum) >= {"migration.expected-votes", "migration.no-downscale"}


def test_meaningless_options_are_dropped_and_reported() -> None:
    assert "migration.two-node-of-many" in codes(take(three("two_node: 1")))
    assert "migration.last-man-of-two" in codes(
        take(PLAIN.replace("two_node: 1", "two_node: 1\n last_man_standing: 1"))
    )


@pytest.mark.parametrize(
    ("text", "chosen", "told"),
    [
        # two_node is overridden, but has already enabled wait_for_all
        (
            PLAIN.replace("two_node: 1", "two_node: 1\n auto_tie_breaker: 1"),
            (False, True, False, True),
            {"tie-of-two", "waits-by-two-node"},
        ),
        (
            PLAIN.replace("two_node: 1", "two_node: 1\n auto_tie_breaker: 1\n wait_for_all: 0"),
            (False, False, False, True),
            {"tie-of-two"},
        ),
        (PLAIN.replace("two_node: 1", "auto_tie_breaker: 1"), (False, False, False, True), set()),
        (three("two_node: 1"), (False, True, False, False), {"two-node-of-many", "waits-by-two-node"}),
        # an odd number of votes
        (three("auto_tie_breaker: 1"), (False, False, False, False), {"odd-tie"}),
        (three("auto_tie_breaker: 1\n wait_for_all: 1"), (False, True, False, True), set()),
        # a quorum device excludes both
        (
            three("last_man_standing: 1\n auto_tie_breaker: 1\n device {\n votes: 1\n }"),
            (False,) * 4,
            {"not-with-device"},
        ),
    ],
)
def test_conflicting_options_are_resolved_as_corosync_does(text: str, chosen: tuple[bool, ...], told: set[str]) -> None:
    imported = take(text)
    quorum = imported.settings.quorum
    assert (quorum.two_node, quorum.wait_for_all, quorum.last_man_standing, quorum.auto_tie_breaker) == chosen
    others = {"migration.token-default", "migration.device-idle"}
    assert codes(imported) - others == {f"migration.{code}" for code in told}


@pytest.mark.parametrize(
    ("text", "two_node"), [(PLAIN.replace("two_node: 1", "DEVICE"), True), (three("DEVICE"), False)]
)
def test_a_quorum_device_becomes_an_arbiter_to_be_set_up(text: str, two_node: bool) -> None:
    device = (
        "device {\n model: net\n net {\n host: q.example.net\n algorithm: ffsplit\n }\n heuristics {\n mode: on\n }\n }"
    )
    imported = take(text.replace("DEVICE", device))
    assert imported.settings.quorum.two_node is two_node and not imported.settings.arbiters
    until = (
        "until then each node may continue once the other is fenced (two_node)"
        if two_node
        else "until then only the nodes vote"
    )
    assert (
        "quorum.device: the quorum device on q.example.net does not vote here; in its place run a lock service there and enable the "
        f"[[arbiters]] at the end of quorate.toml (docs/setup/lock-service.md), {until}; its heuristics become an arbiter of "
        "kind command"
    ) in said(imported)
    assert '# url = "https://q.example.net:5480"' in imported.text


@pytest.mark.parametrize(
    ("node_count", "lines", "token_ms"),
    [
        (3, "", 3650 + 4380),
        (2, "token: 0\n consensus: 0", 3000 + 3600),
        (2, "token: 5000", 5000 + 6000),
        (2, "consensus: 9000", 3000 + 9000),
        (3, "token: 5000\n token_coefficient: 100", 5100 + 6120),
        (3, "token: 454\n token_coefficient: 0\n consensus: 546", 1000),
    ],
)
def test_a_node_may_be_silent_as_long_as_under_corosync(node_count: int, lines: str, token_ms: int) -> None:
    settings = take((PLAIN if node_count == 2 else three("")).replace("secauth: on", lines)).settings
    assert settings.token_ms == token_ms <= settings.manager_grace_ms


def test_a_tolerance_beyond_the_limit_is_reported() -> None:
    imported = take(PLAIN.replace("secauth: on", "token: 30000"))
    (message,) = (entry.consequence for entry in imported.differences if entry.place == "totem.token")
    assert imported.settings.token_ms == 30_000
    assert (message.code, message.fields["together_ms"]) == ("migration.token-limited", 66_000)


def test_host_names_are_resolved_to_addresses() -> None:
    """pcs and crmsh write host names as ring addresses, and older files have no `name` at all."""
    text = PLAIN.replace("ring0_addr: 10.0.0.1", "ring0_addr: n1").replace(
        "ring0_addr: 10.0.0.2", "ring0_addr: n2.example.net"
    )
    text = text.replace("name: n1\n", "").replace("        name: n2\n", "")
    assert addresses(take(text))[0] == {"n1": "10.0.0.1", "n2": "10.0.0.2"}
    assert [node.name for node in take(text, {"1": "n1", "2": "two"}).settings.nodes] == ["n1", "two"]


def test_a_link_that_does_not_reach_all_is_left_out() -> None:
    imported = take(PLAIN.replace("        ring1_addr: fd00::2\n", ""))
    assert len(imported.settings.links) == 1 and "migration.ring-of-some" in codes(imported)
    assert "ring 1: n2 has no address on it" in said(imported)


MULTICAST = """
totem {
    version: 2
    interface {
        ringnumber: 0
        bindnetaddr: 192.168.122.0
        mcastaddr: 239.255.1.1
        mcastport: 5415
        MEMBERS
    }
}
"""


def test_corosync_1_with_multicast() -> None:
    """The file lists no nodes. The CIB has them, with IDs derived from their addresses in either byte order."""
    names = {"1084783175": "n1", "1215998144": "n2", "3": "n3"}
    imported = take(MULTICAST.replace("MEMBERS", ""), names)
    assert addresses(imported) == [{"n1": "192.168.122.71", "n2": "192.168.122.72", "n3": "10.0.0.3"}]
    assert [link.port for link in imported.settings.links if isinstance(link, UdpLink)] == [5415]
    assert codes(imported) >= {"migration.no-group", "migration.no-encryption"}


def test_corosync_1_with_members_in_the_interface() -> None:
    members = "member {\n memberaddr: 192.168.122.71\n }\n member {\n memberaddr: 192.168.122.72\n }"
    names = {"1084783175": "n1", "3232266824": "n2"}
    imported = take(MULTICAST.replace("MEMBERS", members), names)
    assert addresses(imported) == [{"n1": "192.168.122.71", "n2": "192.168.122.72"}]
    assert imported.settings.id_of("n2") == 3232266824 - (
        1 << 31
    ) and "node n2: its id 3232266824 is too large" in said(imported)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (PLAIN.replace("10.0.0.2", "10.0.0.1"), "address-twice"),
        (PLAIN.replace("fd00::1", "10.0.0.1"), "address-of-two-links"),
        (PLAIN.replace("nodeid: 2", "nodeid: 1"), "id-twice"),
        (PLAIN.replace("name: n2", "name: n1"), "name-twice"),
        (PLAIN.replace("        nodeid: 2\n", ""), "no-id"),
        (PLAIN.replace("        name: n2\n", ""), "nameless-node"),
        (PLAIN.replace("ring0_addr: 10.0.0.2", "ring0_addr: nowhere"), "unknown-host"),
        (PLAIN.replace("ring0_addr: 10.0.0.2", "ring0_addr: here"), "loopback"),
        (PLAIN.replace("two_node: 1", "votes: many"), "no-votes"),
        (PLAIN.replace("secauth: on", "token: 3s"), "no-times"),
        (PLAIN.replace("secauth: on", "consensus: -1"), "no-times"),
    ],
)
def test_an_import_error_is_one_sentence_with_its_file(text: str, code: str) -> None:
    with pytest.raises(MigrationError) as raised:
        take(text)
    assert problem_of(raised.value).code == f"migration.{code}"
    assert str(raised.value).startswith("corosync.conf: ") and "\n" not in str(raised.value)


def problem_of(error: LocalizedError) -> Sentence:
    """Return the problem without its location."""
    assert isinstance(error.localized_message, Sentence)
    problem = error.localized_message.fields["problem"]
    assert isinstance(problem, Sentence)
    return problem


@pytest.mark.parametrize(
    ("text", "node", "said"),
    [
        (
            "totem {\n}\n",
            "n1",
            "corosync.conf lists no nodes, and no CIB names them: name the CIB with --cib, or write a nodelist into it",
        ),
        (PLAIN, "n9", "corosync.conf has no node n9; say which one this is with --node n1|n2"),
        (
            PLAIN,
            "",
            "corosync.conf has no node with an address of this machine; say which one this is with --node n1|n2",
        ),
    ],
)
def test_nodes_that_are_not_named_are_asked_for(text: str, node: str, said: str) -> None:
    with pytest.raises(MigrationError) as raised:
        take(text, node=node)
    assert str(raised.value) == said


def test_an_invalid_cluster_name_is_adjusted() -> None:
    imported = take(PLAIN.replace("cluster_name: shop", "cluster_name: my shop!"))
    assert imported.settings.cluster == "my-shop" and "migration.other-name" in codes(imported)


RINGS = """
totem {
    version: 2
    transport: udpu
    interface {
        ringnumber: 0
        bindnetaddr: 10.0.0.0
    }
    interface {
        ringnumber: 1
        bindnetaddr: 10.1.0.0
    }
}
"""


def test_a_ring_whose_addresses_are_not_known_is_named() -> None:
    imported = take(RINGS, {"1": "n1", "2": "n2"})
    assert addresses(imported) == [{"n1": "10.0.0.1", "n2": "10.0.0.2"}]
    assert "ring 1: is not imported (10.1.0.0)" in said(imported) and "migration.other-network" not in codes(imported)


@pytest.mark.parametrize(
    "network", ["bindnetaddr: 10.7.0.0", "member {\n memberaddr: 10.7.0.1\n }\n member {\n memberaddr: 10.7.0.2\n }"]
)
def test_an_address_outside_the_network_of_the_ring_is_reported(network: str) -> None:
    imported = take(RINGS.replace("bindnetaddr: 10.0.0.0", network), {"1": "n1", "2": "n2"})
    assert "10.0.0.1 of n1 is perhaps not the address that Corosync uses (10.7.0." in said(imported)


def test_two_node_is_mentioned_only_if_it_is_set() -> None:
    device = "device {\n model: net\n net {\n host: 10.0.0.9\n }\n }"
    assert "Remove two_node" not in take(three(device)).text
    assert "Remove two_node" in take(PLAIN.replace("two_node: 1", device)).text
