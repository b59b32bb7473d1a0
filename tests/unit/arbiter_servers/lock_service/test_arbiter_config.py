"""Tests of arbiter.toml: what is accepted, and that each error is reported with its line."""

from __future__ import annotations

import re

import pytest

from quorate.arbiter_servers.lock_service.access import (
    AccessDenied,
    TokenAuthenticator,
    identify_plain_client,
    new_token,
    token_hash,
)
from quorate.arbiter_servers.lock_service.config import ArbiterConfig, PlainClient, TokenClient, format_example, parse
from quorate.host.web.access import RateLimiter
from quorate.model.settings import SettingsError

HASH = "a" * 64
CLIENT = f'[[clients]]\nname = "n1"\ntoken_sha256 = "{HASH}"\n'
GOOD = '[listen]\naddress = "127.0.0.1"\n' + CLIENT
PLAIN = '[plain]\n[[plain.clients]]\nname = "a"\naddress = "10.0.0.1"\n'


def read(text: str) -> ArbiterConfig:
    return parse(text.encode(), "arbiter.toml")


def test_a_small_file_is_enough():
    config = read(GOOD)
    assert (config.listen.port, config.store, config.plain, config.clients[0].owners) == (5480, "sqlite", None, ())


def test_the_example_is_right():
    assert read(format_example()).clients[0].name == "n1"
    uncommented = re.sub(r"^# (?=[a-z\[])", "", format_example(), flags=re.MULTILINE)
    config = read(uncommented)
    assert config.plain is not None
    assert (config.plain.lease_ms, config.clients[0].locks, config.etcd.endpoints) == (
        8_000,
        ("web-*",),
        ("http://127.0.0.1:2379",),
    )


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("port = [", "is not TOML"),
        (GOOD + "ttl = 5\n", "line 6: clients[1].ttl: there is no such key"),
        ('store = "paper"\n' + GOOD, "line 1: store: 'paper' is not a valid value; use one of etcd, sqlite"),
        ('ttl_max_ms = "long"\n' + GOOD, "line 1: ttl_max_ms: is a quoted string; write a whole number"),
        ("ttl_max_ms = 50\n" + GOOD, "line 1: ttl_max_ms: is out of range; use 100 or more"),
        ("ttl_min_ms = 5000\nttl_max_ms = 4000\n" + GOOD, "line 1: ttl_min_ms: is above ttl_max_ms = 4000"),
        ('state_dir = "here"\n' + GOOD, "'here' is not an absolute path"),
        ('[listen]\naddress = "127.0.0.1"\n', "nobody may ask"),
        (CLIENT, "without TLS the clients' tokens can be read in transit"),
        ('[listen]\ncertificate = "/c"\n' + CLIENT, "line 1: listen: certificate and key belong together"),
        ('[listen]\naddress = "here"\n' + CLIENT, "line 2: listen.address: 'here' is not an address of this machine"),
        (GOOD.replace(HASH, "short"), "line 5: clients[1].token_sha256: is not a SHA-256 in 64 hexadecimal digits"),
        (GOOD + CLIENT, "line 7: clients[2].name: n1 is listed twice"),
        (GOOD + CLIENT.replace("n1", "n2"), "another client has the same token"),
        (GOOD.replace('"n1"', '"n 1"'), "'n 1' is not a valid name"),
        (GOOD + "[plain]\n", "line 6: plain: nobody may ask"),
        (GOOD + PLAIN.replace("10.0.0.1", "10.0.0.1/8"), "has host bits set"),
        (GOOD + PLAIN + PLAIN.removeprefix("[plain]\n"), "line 11: plain.clients[2].name: a is listed twice"),
        (
            'store = "etcd"\n' + GOOD + '[etcd]\nendpoints = ["etcd:2379"]\n',
            "'etcd:2379' is not an http:// or https:// address",
        ),
        ('store = "etcd"\n' + GOOD + '[etcd]\nuser = "a"\n', "user and password_file belong together"),
        ('store = "etcd"\n' + GOOD + "[etcd]\nendpoints = []\n", "line 8: etcd.endpoints: names no address"),
    ],
)
def test_an_error_is_reported_with_its_location_and_a_remedy(text: str, words: str):
    with pytest.raises(SettingsError) as caught:
        read(text)
    assert words in str(caught.value)
    assert all(mistake.remedy for mistake in caught.value.problems)


def test_all_errors_are_reported_at_once():
    with pytest.raises(SettingsError) as caught:
        read('state_dir = "x"\n' + CLIENT.replace(HASH, "y") + "[plain]\n")
    assert len(caught.value.problems) == 4


def test_a_token_is_known_by_its_hash_only():
    mine, others = new_token(), new_token()
    tokens = TokenAuthenticator(
        [TokenClient(name="n1", token_sha256=token_hash(mine)), TokenClient(name="n2", token_sha256=token_hash(others))]
    )
    client = tokens.find_client(f"Bearer {mine}")
    assert client is not None
    assert client.name == "n1"
    assert mine not in repr(client)
    for wrong in ("", "Bearer", "Bearer ", f"Basic {mine}", f"Bearer {mine}x", f"Bearer {'x' * 300}", "Bearer \udcff"):
        assert tokens.find_client(wrong) is None


def test_a_client_is_limited_to_its_owners_and_locks():
    own = TokenClient(name="n1", token_sha256=HASH)
    both = TokenClient(name="demo", token_sha256=HASH, owners=("n1", "n2"), locks=("web-*",))
    assert own.may_act_for("n1") and not own.may_act_for("n2")
    assert both.may_act_for("n2") and not both.may_act_for("demo")
    assert both.may_request("web-1") and not both.may_request("db")


def test_the_allow_list_of_the_plain_interface():
    clients = [
        PlainClient(name="a", address="10.0.0.1"),
        PlainClient(name="b", address="10.0.0.1"),
        PlainClient(name="c", address="192.0.2.0/24"),
    ]
    assert identify_plain_client(clients, "192.0.2.7", "").name == "c"
    assert identify_plain_client(clients, "::ffff:192.0.2.7", "").name == "c"
    assert identify_plain_client(clients, "10.0.0.1", "b").name == "b"
    for address, name in (("10.0.0.1", ""), ("10.0.0.2", ""), ("192.0.2.7", "a"), ("", ""), ("testclient", "a")):
        with pytest.raises(AccessDenied):
            identify_plain_client(clients, address, name)


def test_the_rate_limit_allows_a_burst_and_then_a_steady_rate():
    rates = RateLimiter()
    second = 1_000_000_000
    assert sum(rates.allows("a", 2.0, 0) for _ in range(50)) == 20
    assert sum(rates.allows("a", 2.0, second) for _ in range(50)) == 2
    assert rates.allows("b", 2.0, 0)
    assert not rates.allows("a", 2.0, 0)  # a clock that goes back refills nothing
