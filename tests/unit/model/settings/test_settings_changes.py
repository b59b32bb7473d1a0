"""Tests for how each command derives the next settings from the current ones."""

import pytest

from quorate.model.sentences import say
from quorate.model.settings import ConfiguredNode, Settings, effect
from quorate.model.settings import changes as change
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.raw import SettingsChangeError
from quorate.model.words import in_words

PAIR = AgreedSettings.from_settings(
    Settings.parse(
        """
cluster = "demo"
node = "n1"
[quorum]
two_node = true
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
[[links]]
name = "ser0"
kind = "serial"
devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" }
[[links]]
name = "net1"
kind = "multicast"
group = "239.192.7.1"
port = 5406
addresses = { n1 = "10.1.0.1", n2 = "10.1.0.2" }
""",
        "",
    )
)
LOCK = {"url": "https://lock:5480", "token_file": "/etc/quorate/token"}


def test_a_third_node_ends_two_node_and_its_removal_brings_it_back():
    three = change.add_node(PAIR, "n3", ["10.0.0.3", "10.1.0.3"])
    assert three.nodes[2] == ConfiguredNode(name="n3", id=3)
    assert [link.addresses["n3"] for link in (three.links[0], three.links[2])] == ["10.0.0.3", "10.1.0.3"]
    assert not three.quorum.two_node and not three.quorum.wait_for_all
    assert change.remove_node(three, "n3") == PAIR


def test_a_cable_is_removed_with_its_node():
    alone = change.remove_node(PAIR, "n2")
    assert [link.name for link in alone.links] == ["net0", "net1"]
    assert [link.number for link in alone.links] == [0, 2]
    assert change.add_link(alone, "net2", {"n1": "10.2.0.1"}, {}).links[2].number == 3


def test_a_new_name_is_everywhere():
    agreed = change.rename_node(PAIR, "n2", "db2")
    assert agreed.name_of(2) == "db2"
    assert all("n2" not in (getattr(link, "addresses", None) or link.devices) for link in agreed.links)


def test_an_arbiter_that_votes_takes_the_place_of_two_node_in_one_step():
    agreed = change.add_arbiter(PAIR, "office", "lock", {**LOCK, "lease_ms": "9000"})
    assert not agreed.quorum.two_node and agreed.arbiters[0].lease_ms == 9000
    assert effect.count_votes(agreed) == effect.VoteCounts(total=3, needed_for_quorum=2, tolerated_failures=1)
    moved = change.change_arbiter(agreed, "office", {"url": "https://other:5480"})
    assert moved.arbiters[0].option("url") == "https://other:5480"
    assert change.remove_arbiter(agreed, "office") == PAIR


def test_explicit_choices_are_kept():
    chosen = change.set_options(PAIR, {"two_node": "false", "votes.n1": "2", "token_ms": "2000", "token_min_ms": "250"})
    assert (chosen.nodes[0].votes, chosen.token_ms, chosen.token_min_ms) == (2, 2000, 250)
    assert change.set_options(chosen, {"token_min_ms": "0"}).token_min_ms == 0
    with_delay = change.add_arbiter(chosen, "later", "delay", {})
    assert not with_delay.quorum.two_node


@pytest.mark.parametrize(
    ("wrong", "sentence"),
    [
        (lambda: change.add_node(PAIR, "n1", ["10.0.0.3", "10.1.0.3"]), "there is a node n1 already"),
        (lambda: change.add_node(PAIR, "n3", ["10.0.0.2", "10.1.0.3"]), "10.0.0.2 is the address of n2 on link net0"),
        (
            lambda: change.add_node(PAIR, "n3", ["10.0.0.3"]),
            r"n3 needs 2 addresses, one for each link \(net0, net1\)",
        ),
        (
            lambda: change.add_node(PAIR, "n3", ["cellar", "10.1.0.3"]),
            "link net0: 'cellar' of n3 is not an IP address",
        ),
        (lambda: change.add_node(PAIR, "n 3", ["10.0.0.3", "10.1.0.3"]), "'n 3' is not a valid name"),
        (lambda: change.remove_node(PAIR, "n3"), "there is no node n3; there are n1, n2"),
        (lambda: change.remove_node(change.remove_node(PAIR, "n2"), "n1"), "n1 is the last node"),
        (lambda: change.rename_node(PAIR, "n1", "n2"), "there is a node n2 already"),
        (lambda: change.set_options(PAIR, {"tokenms": "5"}), "there is no option tokenms; did you mean token_ms"),
        (lambda: change.set_options(PAIR, {"state_dir": "/x"}), "state_dir is a per-node setting"),
        (lambda: change.set_options(PAIR, {"token_ms": "soon"}), "token_ms: 'soon' is not a whole number"),
        (lambda: change.set_options(PAIR, {"votes.n9": "1"}), "there is no node n9"),
        (
            lambda: change.remove_link(change.remove_link(change.remove_link(PAIR, "ser0"), "net1"), "net0"),
            "is the only link",
        ),
        (lambda: change.change_link(PAIR, "net0", {"n1": "10.0.0.2"}, {}), "10.0.0.2 is the address of two nodes"),
        (lambda: change.change_link(PAIR, "net0", {}, {"speed": "1"}), "there is no key speed"),
        (lambda: change.change_engine(PAIR, "corosync"), "multicast is a link of the embedded engine"),
        (lambda: change.set_options(PAIR, {"engine": "corosync"}), "`quorate engine corosync` changes it"),
        (lambda: change.add_arbiter(PAIR, "x", "lock", {}), "arbiter x: url: is missing"),
        (lambda: change.add_arbiter(PAIR, "x", "oracle", {}), "'oracle' is not a valid value"),
    ],
)
def test_an_impossible_change_is_refused_in_terms_of_the_command(wrong, sentence):
    with pytest.raises(SettingsChangeError, match=sentence) as raised:
        wrong()
    assert "line" not in str(raised.value) and "[[" not in str(raised.value)


def told(former: AgreedSettings, agreed: AgreedSettings) -> tuple[str, ...]:
    return tuple(map(in_words, effect.describe_change(former, agreed)))


def test_the_effect_is_described_in_words():
    three = change.add_node(PAIR, "n3", ["10.0.0.3", "10.1.0.3"])
    assert told(PAIR, three) == (
        "node n3 is added (id 3): 10.0.0.3 on net0, 10.1.0.3 on net1",
        "two_node: true -> false",
        "wait_for_all: true -> false",
        "votes: 3, of which 2 are needed (before: 2 of 2); any one node may fail",
    )
    heavy = change.set_options(PAIR, {"votes.n1": "9", "two_node": "false"})
    assert told(PAIR, heavy)[-1].endswith("votes: 10, of which 6 are needed (before: 2 of 2); only n2 may fail")
    renamed = change.rename_node(PAIR, "n2", "db2")
    assert told(PAIR, renamed) == ("node n2 is renamed to db2",)
    moved = change.change_link(PAIR, "net0", {"n1": "10.0.0.9"}, {"port": "5407"})
    assert told(PAIR, moved) == ("link net0, n1: 10.0.0.1 -> 10.0.0.9", "link net0, port: 5405 -> 5407")
    office = change.add_arbiter(
        PAIR, "office", "lock", {"url": "https://lock:5480", "token_file": "/etc/quorate/token"}
    )
    assert told(PAIR, office)[-1].startswith("office grants nothing right after its own start")
    assert effect.no_quorum_reason(three, ["n1"]) == say("changes.quorum-lost", votes=1, total=3, needed=2)
    assert not effect.no_quorum_reason(three, ["n1", "n3"])


@pytest.mark.parametrize(
    ("values", "leases_ms"), [({}, [9_100, 15_700, 12_700, 9_100]), ({"lease_ms": "9000"}, [9_000] * 4)]
)
def test_a_lease_that_quorate_chose_grows_with_the_cluster(values, leases_ms):
    pair = change.add_patient_arbiter(change.set_options(PAIR, {"token_ms": "6500"}), "office", "lock", LOCK | values)
    addresses = [f"10.{number}.0.3" for number, link in enumerate(pair.links) if link.kind != "serial"]
    results = (
        pair,
        change.add_node(pair, "n3", addresses),
        change.set_options(pair, {"token_ms": "10000"}),
        change.set_options(pair, {"token_ms": "3000"}),
    )
    assert [settings.arbiters[0].lease_ms for settings in results] == leases_ms


def test_a_node_of_a_pair_goes_after_its_arbiter():
    with_arbiter = change.add_arbiter(PAIR, "office", "lock", LOCK)
    with pytest.raises(SettingsChangeError, match="first run `quorate arbiter remove office`"):
        change.remove_node(with_arbiter, "n2")
    assert len(change.remove_node(change.remove_arbiter(with_arbiter, "office"), "n2").nodes) == 1
