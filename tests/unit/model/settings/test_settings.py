"""Tests for quorate.toml: what is accepted, and that all mistakes are found at once, each with its place and remedy."""

from __future__ import annotations

import pytest

from quorate.model.settings import (
    SETTINGS_KEYS,
    BroadcastLink,
    MulticastLink,
    SerialLink,
    Settings,
    SettingsError,
    UdpLink,
)
from tests.messages import has_message, pattern_of

HEAD = 'cluster = "demo"\nnode = "n1"\n'
NODES = '[[nodes]]\nname = "n1"\nid = 1\n[[nodes]]\nname = "n2"\nid = 2\n'
NET = '[[links]]\nname = "net0"\nkind = "udp"\naddresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }\n'
SERIAL = '[[links]]\nname = "ser0"\nkind = "serial"\ndevices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS1" }\n'
WHOLE = HEAD + NODES + NET + SERIAL


def mistakes(text: str) -> list[tuple[str, int]]:
    with pytest.raises(SettingsError) as caught:
        Settings.parse(text, "quorate.toml")
    for mistake in caught.value.problems:
        assert mistake.what and mistake.remedy and mistake.source == "quorate.toml"
    return [(mistake.key, mistake.line) for mistake in caught.value.problems]


def message(text: str) -> str:
    with pytest.raises(SettingsError) as caught:
        Settings.parse(text, "quorate.toml")
    return str(caught.value)


def test_a_whole_file_is_read() -> None:
    settings = Settings.parse(WHOLE, "quorate.toml")
    assert (settings.cluster, settings.node, settings.node_id) == ("demo", "n1", 1)
    assert [(node.name, node.id, node.votes) for node in settings.nodes] == [("n1", 1, 1), ("n2", 2, 1)]
    net, serial = settings.links
    assert isinstance(net, UdpLink) and net.port == 5405 and net.addresses["n2"] == "10.0.0.2"
    assert isinstance(serial, SerialLink) and serial.baud == 115_200
    assert settings.name_of(2) == "n2" and settings.id_of("n2") == 2 and settings.name_of(9) is None


def test_defaults_are_those_of_the_table() -> None:
    settings = Settings.parse(WHOLE, "quorate.toml")
    for option in SETTINGS_KEYS:
        if option.table == "" and not option.required:
            assert getattr(settings, option.name) == option.default


def test_wait_for_all_follows_two_node() -> None:
    assert not Settings.parse(WHOLE, "f").quorum.wait_for_all
    both = Settings.parse(WHOLE + "[quorum]\ntwo_node = true\n", "f").quorum
    assert both.two_node and both.wait_for_all
    explicit = Settings.parse(WHOLE + "[quorum]\ntwo_node = true\nwait_for_all = false\n", "f").quorum
    assert not explicit.wait_for_all


def test_an_id_may_come_from_the_address() -> None:
    text = (
        HEAD + NODES.replace("id = 1\n", "").replace("id = 2\n", "") + SERIAL + NET.replace("10.0.0.2", "192.168.1.2")
    )
    assert [node.id for node in Settings.parse(text, "f").nodes] == [0x0A000001, 0x40A80102]


def test_no_id_and_no_address() -> None:
    text = HEAD + NODES.replace("id = 2\n", "") + SERIAL
    assert mistakes(text) == [("nodes[2].id", 6)]


def test_all_mistakes_are_found_at_once() -> None:
    text = (
        'cluster = "demo"\nnode = "n7"\ntokn_ms = 1\ntoken_ms = 100\n'
        '[[nodes]]\nname = "n1"\nid = 4\n[[nodes]]\nname = "n2"\nid = 4\n'
        '[[links]]\nname = "net0"\nkind = "udp"\naddresses = { n1 = "10.0.0.1", n2 = "10.0.0.1" }\n'
    )
    assert mistakes(text) == [
        ("node", 2),
        ("tokn_ms", 3),
        ("token_ms", 4),
        ("nodes[2].id", 10),
        ("links[1].addresses", 14),
    ]


def test_too_many_nodes_are_the_only_mistake() -> None:
    """Any other mistake would only be a consequence, such as addresses for nodes that were not read."""
    nodes = "".join(f'[[nodes]]\nname = "n{n}"\nid = {n}\n' for n in range(1, 34))
    addresses = ", ".join(f'n{n} = "10.0.0.{n}"' for n in range(1, 34))
    text = (
        f'cluster = "demo"\nnode = "n1"\n{nodes}[[links]]\nname = "net0"\nkind = "udp"\naddresses = {{ {addresses} }}\n'
    )
    assert (
        message(text)
        == "quorate.toml, line 3: nodes: 33 nodes are more than the 32 that a cluster may have; remove some"
    )


def test_a_misspelt_or_misplaced_name_gets_a_suggestion() -> None:
    assert "did you mean 'token_ms'?" in message("token = 1000\n" + WHOLE)
    renamed = WHOLE.replace('"n1"', '"alpha"').replace("n1 =", "alpha =")
    assert "did you mean 'alpha'?" in message(renamed.replace('node = "alpha"', 'node = "alhpa"'))
    assert has_message(message("votes = 1\n" + WHOLE), "mistakes.of-table", table="nodes")


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ('node = "n1"', 'node = "n1"\ntoken_ms = 199', "use 200 to 30000"),
        ('node = "n1"', 'node = "n1"\ntoken_ms = 30001', "use 200 to 30000"),
        ('node = "n1"', 'node = "n1"\ntoken_ms = "1s"', "not a whole number"),
        ('node = "n1"', 'node = "n1"\ntoken_min_ms = 199', "199 ms is not between 200 ms and token_ms (6500 ms)"),
        ('node = "n1"', 'node = "n1"\ntoken_min_ms = 6501', "6501 ms is not between 200 ms and token_ms (6500 ms)"),
        ('node = "n1"', 'node = "n1"\ntoken_ms = true', "not a whole number"),
        ('node = "n1"', 'node = "n1"\nmanager_stall_ms = 4999', "use 5000"),
        ('node = "n1"', 'node = "n1"\nengine = "totem"', "use one of heartbeat, corosync"),
        ('node = "n1"', 'node = "n1"\nengine = "hartbeat"', "did you mean 'heartbeat'?"),
        ('node = "n1"', 'node = "n1"\nkey_file = "authkey"', "not an absolute path"),
        ('node = "n1"', 'node = "n1"\nlog_file = "log"', "not an absolute path"),
        ('node = "n1"', 'node = "n1"\nself_fence_command = "reboot -f"', "not a list of strings"),
        ('cluster = "demo"', 'cluster = "a b"', "is not a name"),
        ('cluster = "demo"\n', "", "is missing"),
        ('kind = "udp"', 'kind = "multi"', "use one of udp, multicast, broadcast, serial"),
        ("10.0.0.2", "n2.example", "not an IP address"),
        ("10.0.0.2", "fe80::2", "IPv4 and IPv6 addresses are mixed"),
        ("10.0.0.2", "0.0.0.0", "not a unicast address"),
        (', n2 = "10.0.0.2"', "", "no address for n2"),
        ('n2 = "10.0.0.2"', 'n2 = "10.0.0.2", n3 = "10.0.0.3"', "'n3' is not in the list of nodes"),
        ('n2 = "/dev/ttyS1"', 'n2 = "ttyS1"', "not an absolute path"),
        (', n2 = "/dev/ttyS1"', "", "joins exactly two nodes, and 1 are named"),
        ('name = "ser0"', 'name = "net0"', "two links have the name 'net0'"),
        ('kind = "serial"', 'kind = "serial"\nport = 5405', "belongs to a udp or multicast or broadcast link"),
        ('kind = "udp"', 'kind = "udp"\nport = 0', "use 1 to 65535"),
        ("id = 2", "id = 1", "1 is the id of two nodes, n1 and n2"),
        ("id = 2", "id = 2147483648", "use 1 to 2147483647"),
        ('name = "n2"', 'name = "n1"', "'n1' is the name of two nodes"),
        ("id = 1", "id = 1\nvotes = -1", "use 0 to 255"),
    ],
)
def test_each_mistake_is_named(old: str, new: str, words: str) -> None:
    assert old in WHOLE
    assert words in message(WHOLE.replace(old, new, 1))


def test_no_votes_at_all() -> None:
    assert has_message(
        message(WHOLE.replace("id = 1", "id = 1\nvotes = 0").replace("id = 2", "id = 2\nvotes = 0")),
        "mistakes.no-votes",
    )


def test_two_links_on_one_socket() -> None:
    assert "both use 10.0.0.1 port 5405" in message(WHOLE + NET.replace("net0", "net1"))
    Settings.parse(WHOLE + NET.replace('"net0"', '"net1"\nport = 5406'), "f")


def test_two_node_needs_two() -> None:
    third = '[[nodes]]\nname = "n3"\nid = 3\n'
    net = NET.replace("}", ', n3 = "10.0.0.3" }')
    assert has_message(
        message(HEAD + NODES + third + net + "[quorum]\ntwo_node = true\n"), "mistakes.two-node-of-many", count="3"
    )


def test_every_pair_of_nodes_needs_a_path() -> None:
    third = '[[nodes]]\nname = "n3"\nid = 3\n'
    text = message(HEAD + NODES + third + SERIAL)
    assert has_message(text, "mistakes.no-path-between", one="n1", other="n3") and has_message(
        text, "mistakes.no-path-between", one="n2", other="n3"
    )


def test_a_serial_cable_of_two_others_is_not_mine() -> None:
    third = '[[nodes]]\nname = "n3"\nid = 3\n'
    net = NET.replace("}", ', n3 = "10.0.0.3" }')
    settings = Settings.parse(HEAD.replace('"n1"', '"n3"') + NODES + third + net + SERIAL, "f")
    assert [link.name for link in settings.my_links] == ["net0"]


def test_a_node_alone_needs_no_link() -> None:
    settings = Settings.parse(HEAD + '[[nodes]]\nname = "n1"\nid = 1\n', "f")
    assert settings.links == ()


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "there is no [[nodes]]"),
        ("cluster = ", "this is not TOML"),
        ("cluster = 'a'\ncluster = 'b'", "this is not TOML"),
        ("nodes = 3", "must be a list of tables"),
        ("quorum = 3", "must be a table"),
        ("[nodes]\nname = 'n1'", "must be a list of tables"),
        ("\x00", "this is not TOML"),
        pytest.param("cluster = " + "[" * 5000, "is nested too deeply", id="deep"),
    ],
)
def test_input_that_is_no_configuration_at_all(text: str, words: str) -> None:
    assert words in message(text)


def test_not_toml_names_the_line() -> None:
    assert mistakes('cluster = "a"\nnode = n1\n') == [("", 2)]


def test_bytes_that_are_no_text() -> None:
    with pytest.raises(SettingsError, match="byte 2 is not UTF-8"):
        Settings.parse_bytes(b"a \xff", "f")
    with pytest.raises(SettingsError, match=pattern_of("mistakes.too-long")):
        Settings.parse_bytes(b"#" * (1024 * 1024 + 1), "f")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-8"])
def test_a_file_as_editors_save_it(encoding: str) -> None:
    data = WHOLE.replace("\n", "\r\n").encode(encoding)
    assert Settings.parse_bytes(data, "f") == Settings.parse(WHOLE, "f")


def test_utf_16_that_does_not_say_so() -> None:
    with pytest.raises(SettingsError, match="is UTF-32, or UTF-16 without a byte order mark; save the file as UTF-8"):
        Settings.parse_bytes(WHOLE.encode("utf-16-le"), "f")


def test_the_digest_is_over_what_must_be_equal() -> None:
    base = Settings.parse(WHOLE, "f")
    same = WHOLE.replace('node = "n1"', 'node = "n2"\nstate_dir = "/srv/x"\nmanager_grace_ms = 20000').replace(
        "ttyS0", "ttyUSB0"
    )
    assert Settings.parse(same, "g").digest() == base.digest()
    for old, new in (
        ("id = 2", "id = 3"),
        ("id = 2", "id = 2\nvotes = 2"),
        ("10.0.0.2", "10.0.0.3"),
        ("demo", "other"),
        ('node = "n1"', 'node = "n1"\ntoken_ms = 2000'),
        ("[[nodes]]", "[quorum]\nwait_for_all = true\n[[nodes]]"),
    ):
        assert Settings.parse(WHOLE.replace(old, new, 1), "f").digest() != base.digest()


def test_risky_settings_give_warnings() -> None:
    def warned(text: str) -> str:
        return "\n".join(Settings.parse(text, "f").warnings())

    assert has_message(warned(WHOLE), "advice.no-majority-of-two")
    assert "one heartbeat link" in warned(HEAD + NODES + NET)
    assert has_message(warned(WHOLE + "[quorum]\ntwo_node = true\nwait_for_all = false\n"), "advice.no-wait-for-all")
    assert warned(WHOLE + "[quorum]\ntwo_node = true\n") == ""


MULTICAST = NET.replace('"udp"', '"multicast"') + 'group = "239.192.7.1"\n'
BROADCAST = NET.replace('"udp"', '"broadcast"')
NET6 = '[[links]]\nname = "net6"\nkind = "multicast"\naddresses = { n1 = "fd00::1", n2 = "fd00::2" }\n'


def test_multicast_and_broadcast_links() -> None:
    settings = Settings.parse(
        HEAD + NODES + MULTICAST + "ttl = 3\n" + BROADCAST.replace("net0", "b") + "port = 9\n", "f"
    )
    multicast, broadcast = settings.links
    assert isinstance(multicast, MulticastLink) and (multicast.group, multicast.ttl, multicast.port) == (
        "239.192.7.1",
        3,
        5405,
    )
    assert isinstance(broadcast, BroadcastLink) and broadcast.broadcast == "255.255.255.255"
    assert settings.my_links == settings.links
    other = Settings.parse(HEAD + NODES + MULTICAST.replace("7.1", "7.2"), "f")
    assert other.digest() != Settings.parse(HEAD + NODES + MULTICAST, "f").digest()
    assert Settings.parse(HEAD + NODES + MULTICAST + "ttl = 9\n", "f").digest() == (
        Settings.parse(HEAD + NODES + MULTICAST, "f").digest()
    )
    (six,) = Settings.parse(HEAD + NODES + NET6 + 'group = "ff05::7:1"\n', "f").links
    assert isinstance(six, MulticastLink)


def test_ids_come_from_the_addresses_of_a_multicast_link_too() -> None:
    text = HEAD + NODES.replace("id = 1\n", "").replace("id = 2\n", "") + MULTICAST
    assert [node.id for node in Settings.parse(text, "f").nodes] == [0x0A000001, 0x0A000002]


@pytest.mark.parametrize(
    ("link", "key", "said"),
    [
        (MULTICAST.replace("239.192.7.1", "10.0.0.9"), "links[1].group", "10.0.0.9 is not a multicast address"),
        (MULTICAST.replace("239.192.7.1", "group7"), "links[1].group", "not an IP address"),
        (MULTICAST.replace('group = "239.192.7.1"\n', ""), "links[1].group", "is missing"),
        (MULTICAST.replace("239.192.7.1", "ff05::7"), "links[1].group", "is IPv6, and addresses are IPv4"),
        (NET6 + 'group = "ff01::7"\n', "links[1].group", "never leaves the machine"),
        (MULTICAST + "ttl = 0\n", "links[1].ttl", "use 1 to 255"),
        (MULTICAST + "ttl = 256\n", "links[1].ttl", "use 1 to 255"),
        (MULTICAST + "baud = 9600\n", "links[1].baud", "belongs to a serial link"),
        (MULTICAST.replace("10.0.0.2", "10.0.0.1"), "links[1].addresses", "is the address of two nodes"),
        (NET + "ttl = 2\n", "links[1].ttl", "belongs to a multicast link, and this one is udp"),
        (SERIAL + 'group = "239.192.7.1"\n', "links[1].group", "belongs to a multicast link"),
        (BROADCAST + 'broadcast = "everybody"\n', "links[1].broadcast", "is not an IPv4 address"),
        (BROADCAST + 'broadcast = "239.192.7.1"\n', "links[1].broadcast", "is not a broadcast address"),
        (NET6.replace("multicast", "broadcast"), "links[1].addresses", "IPv6 has no broadcast"),
        (NET6.replace("fd00::1", "fe80::1"), "links[1].addresses", "link-local"),
    ],
)
def test_a_wrong_shared_link_is_named_once_with_its_remedy(link: str, key: str, said: str) -> None:
    text = HEAD + NODES + link
    if "fe80" in link:
        text += 'group = "ff05::7:1"\n'
    problems = mistakes(text)
    assert [name for name, _ in problems] == [key] and said in message(text)


def test_corosync_has_no_multicast_links() -> None:
    text = HEAD + 'engine = "corosync"\n' + NODES + MULTICAST
    assert has_message(message(text), "mistakes.link-of-heartbeat", kind="multicast")


@pytest.mark.parametrize("first", [MULTICAST, BROADCAST])
def test_two_shared_links_do_not_listen_to_the_same(first: str) -> None:
    second = first.replace("net0", "net1").replace("10.0.0.", "10.1.0.")
    text = HEAD + NODES + first + second
    assert mistakes(text) and "would receive each other's packets; give one of them another port" in message(text)
    assert len(Settings.parse(text + "port = 5406\n", "f").links) == 2


def test_an_address_is_the_same_however_it_is_written() -> None:
    """Senders are identified by the address as the kernel formats it, and the spelling must not change a node's
    digest.
    """
    long = 'addresses = { n1 = "FD00:0::1", n2 = "fd00:0:0::0:2" }\n'
    plain = 'addresses = { n1 = "fd00::1", n2 = "fd00::2" }\n'
    for kind in ("udp", "multicast"):
        group = 'group = "%s"\n' if kind == "multicast" else ""
        written, meant = (
            Settings.parse(WHOLE + f'[[links]]\nname = "net6"\nkind = "{kind}"\n' + addresses + group_line, "x")
            for addresses, group_line in ((long, group and group % "FF05:0::7"), (plain, group and group % "ff05::7"))
        )
        assert written.links == meant.links and written.digest() == meant.digest()
