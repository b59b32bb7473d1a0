"""Tests for [[arbiters]], [watchdog] and the related keys of [quorum]: accepted values, and the message for each
mistake.
"""

from __future__ import annotations

import pytest

from quorate.model.arbiters import KIND_OPTIONS, POWER_BY_KIND, Nature
from quorate.model.settings import Settings, SettingsError
from tests.messages import has_message

HEAD = 'cluster = "demo"\nnode = "n1"\n'
NODES = '[[nodes]]\nname = "n1"\nid = 1\n[[nodes]]\nname = "n2"\nid = 2\n'
NET = '[[links]]\nname = "net0"\nkind = "udp"\naddresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }\n'
LOCK = '[[arbiters]]\nname = "office"\nkind = "lock"\n[arbiters.options]\nurl = "http://10.0.0.9:7410"\ntoken_file = "/etc/quorate/t"\n'
WHOLE = HEAD + NODES + NET

THIRD = NODES + '[[nodes]]\nname = "n3"\nid = 3\n'
THREE = HEAD + THIRD + NET.replace(" }", ', n3 = "10.0.0.3" }')


def read(text: str) -> Settings:
    return Settings.parse(text, "quorate.toml")


def refused(text: str) -> str:
    with pytest.raises(SettingsError) as caught:
        read(text)
    return str(caught.value)


def test_an_arbiter_with_its_options() -> None:
    arbiter = read(WHOLE + LOCK).arbiters[0]
    assert (arbiter.name, arbiter.kind, arbiter.nature, arbiter.quorum_votes) == ("office", "lock", Nature.VOTE, 1)
    assert (arbiter.option("url"), arbiter.option("token_file")) == ("http://10.0.0.9:7410", "/etc/quorate/t")
    assert arbiter.grant_validity_ms == 8000 - 80 - 1


def test_lists_numbers_and_switches_become_text() -> None:
    options = 'options = { addresses = ["10.0.0.254", "10.1.0.254"], need = 2, reboot = true }'
    text = f'[[arbiters]]\nname = "gate"\nkind = "reference"\n{options}\n'
    gate = read(WHOLE + text).arbiters[0]
    assert (gate.option("addresses"), gate.int_option("need"), gate.bool_option("reboot")) == (
        "10.0.0.254 10.1.0.254",
        2,
        True,
    )
    assert gate.option("method") == "icmp" and gate.quorum_votes == 0


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (
            LOCK.replace("url", "uri"),
            "line 17: arbiters[1].options.uri: an arbiter of kind lock has no such option; did you mean 'url'?",
        ),
        ('[[arbiters]]\nname = "a"\nkind = "lock"\n', "options.url: is missing"),
        (LOCK.replace("http://10.0.0.9:7410", "10.0.0.9"), "does not begin with http:// or https://"),
        (LOCK.replace('kind = "lock"', 'kind = "lock"\nlease_ms = 6000'), "expires before it can be renewed"),
        (LOCK + LOCK, "'office' is the name of two arbiters"),
        (LOCK.replace('"lock"', '"luck"'), "did you mean 'lock'?"),
        (LOCK.replace('kind = "lock"', 'kind = "lock"\nvotes = 2'), "without them no partition could ever have quorum"),
        ("[quorum]\ntwo_node = true\n" + LOCK, "remove two_node: two nodes and one arbiter are three votes"),
        ("[quorum]\nauto_tie_breaker = true\n" + LOCK, "an arbiter that votes (office) exclude each other"),
        ('[[arbiters]]\nname = "d"\nkind = "delay"\nvotes = 1\n', "cannot grant a vote to one partition at a time"),
        (
            '[[arbiters]]\nname = "d"\nkind = "delay"\noptions = { alarm_ms = 9000, takeover_ms = 5000 }\n',
            "after the failover",
        ),
        (
            '[[arbiters]]\nname = "d"\nkind = "delay"\noptions = { takeover_ms = "soon" }\n',
            "'soon' is not a whole number",
        ),
        ('[[arbiters]]\nname = "d"\nkind = "delay"\noptions = { takeover_ms = [1] }\n', "cannot be an option"),
        ("[quorum]\ntwo_node = true\nauto_tie_breaker = true\n", "each node may continue alone, so there is no tie"),
        ("[quorum]\nlast_man_standing = true\n", "with two nodes, neither has a majority alone"),
        ('[quorum]\nauto_tie_breaker = true\nauto_tie_breaker_node = "n7"\n', "'n7' is not in the list of nodes"),
        ('[watchdog]\ndevice = "watchdog"\n', "is not an absolute path; write it as /dev/watchdog"),
        ("[watchdog]\ntimeout_ms = 5\n", "5 is out of range; use 2000 to 600000"),
        ("[[watchdog]]\n", "must be a table"),
        ("[arbiters]\nname = 1\n", "write [[arbiters]] (two brackets) above each"),
    ],
)
def test_mistakes_are_reported_with_the_remedy(text: str, words: str) -> None:
    assert words in refused(WHOLE + text)


def test_more_than_eight_arbiters_are_refused() -> None:
    many = "".join(LOCK.replace("office", f"a{i}").replace("votes", "votes") for i in range(9))
    assert has_message(refused(WHOLE + many), "mistakes.many-arbiters", count="9", most="8")


def test_the_digest_covers_them_and_is_the_former_one_without_them() -> None:
    plain = read(WHOLE)
    assert plain.digest() == read(WHOLE + "[watchdog]\ntimeout_ms = 9000\n").digest()
    others = [
        WHOLE + LOCK,
        WHOLE + LOCK.replace("7410", "7411"),
        WHOLE + '[watchdog]\ndevice = "/dev/watchdog"\n',
        WHOLE + "[quorum]\nauto_tie_breaker = true\n",
        WHOLE + '[quorum]\nauto_tie_breaker = true\nauto_tie_breaker_node = "highest"\n',
    ]
    digests = {read(text).digest() for text in others} | {plain.digest()}
    assert len(digests) == 6


def test_the_tie_breaker_node() -> None:
    def order(choice: str) -> tuple[str, ...]:
        chosen = read(THREE + f'[quorum]\nauto_tie_breaker = true\nauto_tie_breaker_node = "{choice}"\n')
        return chosen.quorum.tie_breakers(chosen.nodes)

    assert order("lowest") == ("n1", "n2", "n3")
    assert order("highest") == ("n3", "n2", "n1")
    assert order("n2 n3") == ("n2", "n3")
    assert read(THREE).quorum.tie_breakers(read(THREE).nodes) == ()


def test_a_lock_makes_two_nodes_a_fine_cluster() -> None:
    assert any(has_message(warning, "advice.no-majority-of-two") for warning in read(WHOLE).warnings())
    assert not any("two nodes without two_node" in warning for warning in read(WHOLE + LOCK).warnings())


def test_a_watchdog_timeout_may_be_shorter_than_the_grace_period() -> None:
    """The feeder does not depend on the manager, so a manager's restart does not starve the watchdog."""
    text = '[watchdog]\ndevice = "/dev/watchdog"\ntimeout_ms = 8000\n'
    assert list(read(WHOLE + text).warnings()) == list(read(WHOLE).warnings())


def test_every_kind_says_what_its_options_are() -> None:
    assert set(KIND_OPTIONS) == set(POWER_BY_KIND), (
        "each kind has a row in both tables of src/quorate/model/arbiters/__init__.py"
    )
    assert all(option.description for options in KIND_OPTIONS.values() for option in options)
