"""Tests for writing quorate.toml from the agreed settings."""

import pytest

from quorate.model.settings import Settings
from quorate.model.settings import changes as change
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.text import update_settings_text

FILE = """\
# our cluster
cluster = "demo"
node = "n2"  # the only line that differs
state_dir = "/srv/state"
token_ms = 1000

[quorum]
two_node = true   # fencing is there

# the first
[[nodes]]
name = "n1"
id = 1

# in the cellar
[[nodes]]
name = "n2"
id = 2  # for ever

# both switches
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }  # switch A

# about alerts, and nothing else

[alerts]
user = "nobody"
"""


def agreed_by(text: str) -> AgreedSettings:
    return AgreedSettings.from_settings(Settings.parse(text, ""))


def test_a_new_node_and_what_stays():
    agreed = change.set_options(change.add_node(agreed_by(FILE), "n3", ["10.0.0.3"]), {"token_ms": "2000"})
    expected = (
        FILE.replace("token_ms = 1000", "token_ms = 2000")
        .replace("two_node = true ", "two_node = false ")
        .replace("id = 2  # for ever\n", 'id = 2  # for ever\n\n[[nodes]]\nname = "n3"\nid = 3\n')
        .replace('n2 = "10.0.0.2" }', 'n2 = "10.0.0.2", n3 = "10.0.0.3" }')
    )
    assert update_settings_text(FILE, agreed) == expected
    assert update_settings_text(expected, agreed) == expected


def test_back_to_two_nodes_brings_the_former_text_back():
    three = change.add_node(agreed_by(FILE), "n3", ["10.0.0.3"])
    assert update_settings_text(update_settings_text(FILE, three), agreed_by(FILE)) == FILE


def test_a_node_that_has_another_name_finds_it_by_its_id():
    text = update_settings_text(FILE, change.rename_node(agreed_by(FILE), "n2", "db2"))
    assert 'node = "db2"  # the only line that differs' in text
    assert '# in the cellar\n[[nodes]]\nname = "db2"' in text
    assert 'addresses = { n1 = "10.0.0.1", db2 = "10.0.0.2" }  # switch A' in text


def test_comments_go_with_what_they_are_about():
    text = update_settings_text(FILE, change.remove_node(agreed_by(FILE), "n1"))
    assert "the first" not in text and "two_node = false" in text
    for kept in ("our cluster", "in the cellar", "both switches", "about alerts"):
        assert kept in text


def test_a_removed_link_leaves_the_others_their_numbers():
    both = change.add_link(agreed_by(FILE), "net1", {"n1": "10.1.0.1", "n2": "10.1.0.2"}, {"port": "5406"})
    text = update_settings_text(FILE, both)
    single_link = change.remove_link(both, "net0")
    assert agreed_by(update_settings_text(text, single_link)) == single_link
    assert "number = 1" in update_settings_text(text, single_link)


def test_ids_are_written_out_before_they_would_change():
    bare = FILE.replace("id = 1\n", "").replace("id = 2  # for ever\n", "")
    agreed = agreed_by(bare)
    assert agreed.nodes[0].id == (10 << 24) + 1
    assert update_settings_text(bare, change.set_options(agreed, {"token_ms": "2000"})).count("id =") == 0
    moved = change.change_link(agreed, "net0", {"n1": "10.0.0.9"}, {})
    assert agreed_by(update_settings_text(bare, moved)) == moved


def test_arbiters_with_their_options_in_every_spelling():
    arbiter = """
[[arbiters]]
name = "near"  # the gateway
kind = "reference"
[arbiters.options]
addresses = ["10.0.0.254", "10.0.0.253"]
need = 1
reboot = true
"""
    agreed = agreed_by(FILE + arbiter)
    assert update_settings_text(FILE + arbiter, change.set_options(agreed, {"token_ms": "3000"})).endswith(arbiter)
    other = change.change_arbiter(agreed, "near", {"need": "2"})
    text = update_settings_text(FILE + arbiter, other)
    assert agreed_by(text) == other and "# the gateway" in text
    assert update_settings_text(text, change.remove_arbiter(other, "near")) == FILE


@pytest.mark.parametrize(
    "text",
    [
        'node = "n1"\ncluster = "demo"\nquorum.two_node = true\nlog_file = "/var/log/q"\n'
        'nodes = [{ name = "n1", id = 1 }, { name = "n2", id = 2 }]\n'
        'links = [{ name = "net0", kind = "udp", addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" } }]\n',
        FILE.replace('addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }  # switch A\n', "").replace(
            'kind = "udp"\n', 'kind = "udp"\n[links.addresses]\nn1 = "10.0.0.1"\nn2 = "10.0.0.2"\n'
        ),
        FILE.replace("\n", "\r\n"),
    ],
    ids=["in lines", "subtable", "carriage returns"],
)
def test_other_shapes_of_the_same_file(text):
    three = change.add_node(agreed_by(text), "n3", ["10.0.0.3"])
    result = update_settings_text(text, three)
    assert agreed_by(result) == three
    before, after = Settings.parse(text, ""), Settings.parse(result, "")
    assert (before.log_file, before.state_dir, before.alerts) == (after.log_file, after.state_dir, after.alerts)
    two = change.remove_node(three, "n1")
    assert (
        agreed_by(update_settings_text(result.replace('"n1"', '"n2"', 1) if text.startswith("node") else result, two))
        == two
    )
