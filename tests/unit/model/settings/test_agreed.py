"""Tests for the settings that all nodes share, which are stored as one line in the CIB."""

import msgspec
import pytest

from quorate.model.cib import Cib
from quorate.model.messages import settings as protocol
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import (
    SETTINGS_PAIR_NAME,
    SETTINGS_SET_ID,
    AgreedSettings,
    AgreedSettingsError,
    agreed_settings,
    describe_differences,
)
from quorate.model.words import in_words
from tests.messages import pattern_of

FILE = """
cluster = "demo"
node = "n1"
state_dir = "/srv/state"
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
number = 7
devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" }
[[links]]
name = "net1"
kind = "multicast"
group = "239.192.7.1"
port = 5406
addresses = { n1 = "10.1.0.1", n2 = "10.1.0.2" }
[[arbiters]]
name = "lock"
kind = "lock"
[arbiters.options]
url = "https://arbiter:5481"
token_file = "/etc/quorate/token"
"""


def test_settings_survive_a_round_trip_through_the_cib():
    chosen = Settings.parse(FILE, "quorate.toml")
    agreed = AgreedSettings.from_settings(chosen)
    assert AgreedSettings.parse(agreed.text) == agreed
    assert agreed.apply_to(chosen) == chosen
    cib = Cib.empty(feature_set="3.16.1", cluster_name="demo")
    assert agreed_settings(cib) is None
    options = cib.section("crm_config")
    holder = options.makeelement("cluster_property_set", {"id": SETTINGS_SET_ID})
    holder.append(
        holder.makeelement("nvpair", {"id": f"{SETTINGS_SET_ID}-1", "name": SETTINGS_PAIR_NAME, "value": agreed.text})
    )
    options.append(holder)
    assert agreed_settings(Cib.parse(cib.serialize())) == agreed


def test_a_link_keeps_its_number():
    assert [link.number for link in Settings.parse(FILE, "x").links] == [0, 7, 1]
    with pytest.raises(SettingsError, match=pattern_of("mistakes.number-twice", number="0")):
        Settings.parse(
            FILE.replace("number = 7", "number = 0").replace('name = "net1"', 'name = "net1"\nnumber = 0'), "x"
        )


def test_invalid_settings_text_is_refused():
    for text in ("", "{}", "[1]", '{"cluster":5}'):
        with pytest.raises(AgreedSettingsError):
            AgreedSettings.parse(text)


def test_differences_are_described_in_words():
    chosen = Settings.parse(FILE, "x")
    agreed = AgreedSettings.from_settings(chosen)
    other = (
        FILE.replace("id = 2", "id = 2\nvotes = 3")
        .replace('"10.0.0.2"', '"10.0.0.9"')
        .replace('name = "lock"', 'name = "locks"')
    )
    other = other.replace('node = "n1"', 'node = "n1"\ntoken_ms = 2000')
    texts = tuple(
        in_words(difference)
        for difference in describe_differences(agreed, AgreedSettings.from_settings(Settings.parse(other, "x")))
    )
    assert texts[:4] == (
        "node n2 differs in votes",
        "link net0 differs in addresses",
        "arbiter lock is missing",
        "arbiter locks is added",
    )
    assert "token_ms is 2000 instead of 6500" in texts
    assert describe_differences(agreed, agreed) == ()


def test_requests_about_settings_survive_the_socket():
    agreed = AgreedSettings.from_settings(Settings.parse(FILE, "x"))
    asked = protocol.SettingsChange(serial=1, request="a", new_settings=agreed)
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(asked), type=protocol.SettingsChange) == asked
    reply = protocol.SettingsReply(
        serial=1,
        agreed=agreed,
        nodes=(protocol.NodeSettings(node="n1", is_member=True, epoch=1, file_settings=agreed),),
    )
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(reply), type=protocol.SettingsReply) == reply
