"""Generates corosync.conf from quorate's settings, parses it, and checks it against them. This module does no I/O.

A correct file uses knet over every udp link, with aes256 and sha256. A file is rejected if it has no encryption, if its
nodes or addresses differ from those in quorate.toml, or if its timeouts are shorter than quorate is configured for.

A peer must count as lost after quorate's `token_ms`, as it does with quorate's own membership layer. Corosync forms a
new ring after token plus consensus (corosync.conf(5)). So `token_ms` is split between the two in the ratio 5 to 6, and
nothing is added for the number of nodes.

Link pings have separate timeouts, which follow the rules of libknet (threads_heartbeat.c, threads_tx.c). libknet polls
each link every 200 ms, whatever the file says. If a link has not answered for knet_ping_timeout, nothing is sent over
it until it has answered three times. A single link therefore gets a long timeout, because there is nothing to fail over
to. With several links, the timeout is short enough for the others to carry the messages before a peer is lost.

With `link_mode: active`, all links carry all messages, so a cut cable loses none. The exception is an interface that is
switched off. Until libknet gives up on that link, it also sends nothing over the links with higher numbers.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable, Iterator, Mapping

import msgspec

from quorate.model.sentences import LocalizedText, Sentence, say, with_remedy
from quorate.model.settings import SerialLink, Settings, UdpLink
from quorate.model.text.escaping import invisible_character_names
from quorate.model.words import LocalizedError, in_words

CONF_FILE_DEFAULT = "/etc/corosync/corosync.conf"
KEY_FILE_DEFAULT = "/etc/corosync/authkey"
KEY_BYTES = 256
_KEY_BYTES_MIN, _KEY_BYTES_MAX = 128, 4096
LINKS_MAX = 8  # the limit of knet
# Corosync's defaults for `token` and `token_coefficient`, in milliseconds
_TOKEN_DEFAULT, _COEFFICIENT_DEFAULT = 3000, 650
PORT_DEFAULT = 5405
_SLOW_FACTOR = 3  # timeouts above this multiple of token_ms get a warning
TIMEOUTS_COMMENT_PREFIX = "# Together token_ms"  # the start of the comment that quorate writes above the timeouts
LINK_MODE_LINE = "link_mode: active"  # send each message over all links
_RETRANSMITS_DEFAULT = 4  # before a token counts as lost
_RETRANSMIT_MS_MIN = 30  # Corosync rejects a file with a lower value
_POLL_MS = 200  # how often libknet polls its links
_SINGLE_LINK_PING_TIMEOUT_MS, _PING_TIMEOUT_MS = 2000, 700
# The highest ping timeout that earlier releases wrote. Their ping interval was a fifth of the timeout.
_FORMER_PING_TIMEOUT_MS_MAX = 250
_LINK_FAILOVER_MS = 300  # added to the ping timeout: one late poll, plus the time for traffic to resume
_LISTENING_FLAG = "00010000"  # the flag of a listening socket in /proc/net/unix (__SO_ACCEPTCON)


class ConfError(LocalizedError):
    """The text is not a valid corosync.conf. The message gives the line."""

    def __init__(self, source: str, line: int, description: Sentence, remedy: LocalizedText) -> None:
        self.location = say("flaws.line-of", element=source, line=line)
        self.description = description
        self.remedy = remedy
        self.problem_with_remedy = with_remedy(description, remedy)
        super().__init__(say("flaws.at", place=self.location, problem=self.problem_with_remedy))


class Section(msgspec.Struct):
    """A section of corosync.conf. `values` is in file order. If a key appears twice, the last value wins, as in
    Corosync.
    """

    name: str
    line: int = 0
    values: dict[str, str] = msgspec.field(default_factory=dict)
    sections: list[Section] = msgspec.field(default_factory=list)
    # The other values of repeated keys. In the section `uidgid`, all of them count.
    earlier_values: list[tuple[str, str]] = msgspec.field(default_factory=list)

    def subsections(self, name: str) -> list[Section]:
        return [section for section in self.sections if section.name == name]

    def merged_section(self, name: str) -> Section:
        """Return all subsections with this name merged into one, as Corosync reads them."""
        merged = Section(name)
        for section in self.subsections(name):
            merged.line = merged.line or section.line
            merged.values.update(section.values)
            merged.sections += section.sections
        return merged


class ConfProblem(msgspec.Struct, frozen=True, kw_only=True):
    """An error or a warning about a corosync.conf. `severity` is "error" or "warning"."""

    severity: str
    location: LocalizedText = msgspec.field(name="place")
    description: Sentence = msgspec.field(name="what")
    remedy: LocalizedText

    @property
    def problem_with_remedy(self) -> LocalizedText:
        return with_remedy(self.description, self.remedy)

    @property
    def localized_message(self) -> Sentence:
        return say("flaws.at", place=self.location, problem=self.problem_with_remedy)

    def __str__(self) -> str:
        return in_words(self.localized_message)


def split_token_ms(token_ms: int) -> tuple[int, int]:
    """Return Corosync's (token, consensus), which add up to `token_ms`. Consensus is at least 1.2 times the token."""
    token = token_ms * 5 // 11
    return token, token_ms - token


def udp_links_by_number(settings: Settings) -> dict[int, UdpLink]:
    """Return the udp links by their numbers, which Corosync uses too. Raises LocalizedError if Corosync cannot support
    the links.
    """
    if serial_links := _serial_link_names(settings):
        raise LocalizedError(say("conf.no-serial", links=serial_links))
    links = {link.number: link for link in settings.links if isinstance(link, UdpLink)}
    if not links:
        raise LocalizedError(say("conf.no-udp"))
    if 0 not in links:
        raise LocalizedError(say("conf.no-first-link"))
    if max(links) >= LINKS_MAX:
        raise LocalizedError(say("conf.link-number", most=LINKS_MAX - 1, link=links[max(links)].name))
    return dict(sorted(links.items()))


def _serial_link_names(settings: Settings) -> tuple[str, ...]:
    return tuple(link.name for link in settings.links if isinstance(link, SerialLink))


def _retransmit_count(token: int) -> int:
    """Return how often Corosync may retransmit the token: its default, or fewer times if the token timeout is too short
    for that.
    """
    fitting_counts = (
        count for count in range(_RETRANSMITS_DEFAULT, 1, -1) if _retransmit_ms(token, count) >= _RETRANSMIT_MS_MIN
    )
    return next(fitting_counts, 1)


def _retransmit_ms(token: int, retransmits: int) -> int:
    return int(token / (retransmits + 0.2))


def format_timeout_lines(token_ms: int) -> list[str]:
    token, consensus = split_token_ms(token_ms)
    retransmits = _retransmit_count(token)
    return [
        f"    {TIMEOUTS_COMMENT_PREFIX} = {token_ms} of quorate: a peer is lost after both have passed.",
        f"    token: {token}",
        "    token_coefficient: 0",
        *([f"    token_retransmits_before_loss_const: {retransmits}"] if retransmits != _RETRANSMITS_DEFAULT else []),
        f"    consensus: {consensus}",
    ]


class PingTiming(msgspec.Struct, frozen=True):
    """The ping timing of a link. `interval_ms` is the interval that libknet really uses."""

    interval_ms: int
    timeout_ms: int

    @property
    def survives_lost_pong(self) -> bool:
        """Return whether the link stays up when a single pong is lost."""
        return self.timeout_ms >= 2 * self.interval_ms + _POLL_MS // 2

    def can_fail_over_within(self, token_ms: int) -> bool:
        return self.timeout_ms + _LINK_FAILOVER_MS <= token_ms


def _default_pings(is_only_link: bool) -> dict[str, str]:
    """Return the ping settings that quorate writes for a link.

    `is_only_link` is True if the cluster has no other link.
    """
    timeout = _SINGLE_LINK_PING_TIMEOUT_MS if is_only_link else _PING_TIMEOUT_MS
    return {"knet_ping_interval": str(_POLL_MS), "knet_ping_timeout": str(timeout), "knet_pong_count": "2"}


def _ping_timing(interface: Mapping[str, str], token: int) -> PingTiming:
    """Return the ping timing of a link, with Corosync's defaults for missing keys. Raises ValueError."""
    pongs = int(interface.get("knet_pong_count", 0)) or 2
    interval = int(interface.get("knet_ping_interval", 0)) or token // (2 * pongs)
    timeout = int(interface.get("knet_ping_timeout", 0)) or token // pongs
    return PingTiming(max(1, -(-interval // _POLL_MS)) * _POLL_MS, timeout)


def _has_generated_pings(interface: Mapping[str, str]) -> bool:
    """Return whether the ping settings were written by this or an earlier release of quorate, and not by a user."""
    pings = {key: interface.get(key, "") for key in _default_pings(True)}
    if pings in (_default_pings(True), _default_pings(False)):
        return True
    interval, timeout, pongs = pings.values()
    is_from_earlier_release = (
        timeout.isdecimal() and int(timeout) <= _FORMER_PING_TIMEOUT_MS_MAX and interval == str(int(timeout) // 5)
    )
    return is_from_earlier_release and pongs == "2"


def format_interface_lines(
    number: int, link: UdpLink, token_ms: int, existing_values: Mapping[str, str], is_only_link: bool
) -> list[str]:
    """Return the lines of a link's `interface` section.

    `existing_values` has the values that the file already has for the link. A user's ping settings are kept if they are
    adequate.
    """
    custom_pings = {
        key: value for key, value in existing_values.items() if key.startswith(("knet_ping_", "knet_pong_"))
    }
    if custom_pings and not _can_keep_pings(custom_pings, token_ms, is_only_link):
        existing_values = {key: value for key, value in existing_values.items() if key not in custom_pings}
        custom_pings = {}
    values = {
        **({} if custom_pings else _default_pings(is_only_link)),
        **existing_values,
        "linknumber": str(number),
        "mcastport": str(link.port),
    }
    leading_keys = ("linknumber", "mcastport")
    ordered_keys = [*leading_keys, *(key for key in values if key not in leading_keys)]
    return ["    interface {", *(f"        {key}: {values[key]}" for key in ordered_keys), "    }"]


def _can_keep_pings(custom_pings: Mapping[str, str], token_ms: int, is_only_link: bool) -> bool:
    if _has_generated_pings(custom_pings):
        return False  # regenerate them for the current links
    try:
        pings = _ping_timing(custom_pings, split_token_ms(token_ms)[0])
    except ValueError:
        return False
    return pings.survives_lost_pong and (is_only_link or pings.can_fail_over_within(token_ms))


def format_nodelist_lines(settings: Settings, links: Mapping[int, UdpLink]) -> list[str]:
    lines = ["nodelist {"]
    for node in settings.nodes:
        lines += ["    node {", f"        name: {node.name}", f"        nodeid: {node.id}"]
        lines += [f"        ring{number}_addr: {link.addresses[node.name]}" for number, link in links.items()]
        lines += [f"        quorum_votes: {node.votes}", "    }"]
    return [*lines, "}"]


def needs_two_node(settings: Settings, root: Section | None = None) -> bool:
    """Return whether corosync.conf needs `two_node: 1`, which lets each of two nodes continue alone.

    Votequorum knows nothing of quorate's tie breaker or its arbiters (third parties that have votes). If votequorum
    denied quorum, that would override their decision. So votequorum is told to allow either node, and
    `core/quorum/rights` decides which one may continue.

    `root` is the existing file, if there is one. It matters if it has a quorum device, because Corosync rejects
    `two_node` together with that.
    """
    has_device = root is not None and bool(root.merged_section("quorum").subsections("device"))
    has_tie_breaker = settings.quorum.auto_tie_breaker or any(arbiter.quorum_votes for arbiter in settings.arbiters)
    has_two_equal_nodes = len(settings.nodes) == 2 and settings.nodes[0].votes == settings.nodes[1].votes > 0
    return settings.quorum.two_node or (has_two_equal_nodes and has_tie_breaker and not has_device)


def format_conf(settings: Settings, log_file: str = "", key_file: str = "") -> str:
    """Return the text of corosync.conf for these settings. Raises LocalizedError if Corosync cannot support them."""
    links = udp_links_by_number(settings)
    if any(node.votes == 0 for node in settings.nodes) and settings.quorum.two_node:
        raise LocalizedError(say("conf.votes-of-two"))
    lines = [
        "# Written by quorate from its own configuration; `quorate check` compares the two.",
        "totem {",
        "    version: 2",
        f"    cluster_name: {settings.cluster}",
        "    transport: knet",
        f"    {LINK_MODE_LINE}",
        "    crypto_cipher: aes256",
        "    crypto_hash: sha256",
        *([f"    keyfile: {key_file}"] if key_file else []),
        *format_timeout_lines(settings.token_ms),
    ]
    for number, link in links.items():
        lines += format_interface_lines(number, link, settings.token_ms, {}, len(links) == 1)
    lines += ["}", "", *format_nodelist_lines(settings, links), "", "quorum {", "    provider: corosync_votequorum"]
    if needs_two_node(settings):
        lines += ["    two_node: 1"]
    lines += [f"    wait_for_all: {int(settings.quorum.wait_for_all)}", "}", "", "logging {"]
    if log_file:
        lines += ["    to_logfile: yes", f"    logfile: {log_file}", "    to_syslog: no", "    to_stderr: no"]
    else:
        lines += ["    to_syslog: yes", "    to_stderr: no"]
    lines += ["    timestamp: hires", "}", ""]
    return "\n".join(lines)


def parse_conf(text: str, source: str) -> Section:
    """Parse a corosync.conf and return its root section. Raises ConfError."""
    text = _check_encoding(text, source)
    root = Section("")
    path = [root]
    for number, raw in enumerate(text.splitlines(), start=1):
        line = raw.strip()
        if not line or line.startswith("#"):
            continue
        if line.endswith("{"):
            name = line[:-1].strip()
            if not name:
                raise ConfError(source, number, say("conf.nameless-section"), say("conf.write-name"))
            if len(path) > 8:
                raise ConfError(source, number, say("conf.too-deep"), "")
            section = Section(name, number)
            path[-1].sections.append(section)
            path.append(section)
        elif line == "}":
            if len(path) == 1:
                raise ConfError(source, number, say("conf.lone-brace"), say("conf.remove-brace"))
            path.pop()
        else:
            key, colon, value = line.partition(":")
            if not colon or not key.strip():
                raise ConfError(source, number, say("conf.no-entry", line=line[:60]), say("conf.correct-it"))
            section, key = path[-1], key.strip()
            if key in section.values:
                section.earlier_values.append((key, section.values[key]))
            section.values[key] = value.strip()
    if len(path) > 1:
        raise ConfError(source, path[-1].line, say("conf.open-section", section=path[-1].name), say("conf.add-brace"))
    return root


def _check_encoding(text: str, source: str) -> str:
    """Return the text without a byte order mark, and reject an encoding that Corosync would misread. Raises ConfError.

    Corosync takes a byte order mark as part of the first word, so it ignores a section that follows the mark. Before a
    comment, the mark is harmless.
    """
    if "\0" in text:
        raise ConfError(source, 1, say("conf.no-utf8"), say("conf.save-as-utf8"))
    text_without_bom = text.removeprefix("\ufeff")
    if text_without_bom != text and text_without_bom.partition("\n")[0].strip()[:1] not in ("", "#"):
        # the file starts with a byte order mark
        raise ConfError(source, 1, say("conf.marked"), say("conf.save-without-mark"))
    return text_without_bom


def check_conf(text: str, settings: Settings, source: str = CONF_FILE_DEFAULT) -> list[ConfProblem]:
    """Return the errors and warnings about a corosync.conf for a node with these settings."""
    try:
        root = parse_conf(text, source)
    except ConfError as error:
        return [
            ConfProblem(severity="error", location=error.location, description=error.description, remedy=error.remedy)
        ]
    problems = [
        ConfProblem(
            severity="warning",
            location=f"{source}:{line_number}",
            description=say("conf.unseen", characters=names),  # the line has invisible characters
            remedy=say("conf.type-again"),
        )
        for line_number, line in enumerate(text.split("\n"), start=1)
        if (names := invisible_character_names(line)) and line.strip()[:1] not in ("", "#", "\ufeff")
    ]
    for checker in (_check_totem, _check_timeouts, _check_pings, _check_nodes, _check_links, _check_quorum):
        problems += (
            ConfProblem(severity=severity, location=f"{source}: {location}", description=problem, remedy=remedy)
            for severity, location, problem, remedy in checker(root, settings)
        )
    return problems


_Finding = tuple[str, str, Sentence, LocalizedText]  # severity, location, problem, remedy


def _check_totem(root: Section, settings: Settings) -> Iterator[_Finding]:
    totem = root.merged_section("totem").values
    name = totem.get("cluster_name", "")
    if name != settings.cluster:
        yield (
            "error",
            "totem.cluster_name",
            say("conf.other-cluster", name=name, wanted=settings.cluster),
            say("conf.make-equal"),
        )
    transport = totem.get("transport", "knet")
    if transport != "knet":
        yield "error", "totem.transport", say("conf.other-transport", transport=transport), say("conf.use-knet")
    has_secauth = totem.get("secauth", "off") == "on"
    cipher = totem.get("crypto_cipher", "aes256" if has_secauth else "none")
    digest = totem.get("crypto_hash", "sha256" if has_secauth else "none")
    if cipher == "none":
        yield "error", "totem.crypto_cipher", say("conf.no-encryption"), say("conf.encrypt")
    elif digest == "none":
        yield "error", "totem.crypto_hash", say("conf.no-authentication"), say("conf.authenticate")
    elif digest in ("md5", "sha1"):
        yield "warning", "totem.crypto_hash", say("conf.weak-hash", hash=digest), say("conf.use-sha256")


def effective_timeouts(root: Section) -> tuple[int, int]:
    """Return the (token, consensus) in milliseconds that Corosync will use, given its defaults and the number of nodes.
    Raises ValueError.
    """
    totem = root.merged_section("totem").values
    nodes = len(root.merged_section("nodelist").subsections("node"))
    token = int(totem.get("token", 0)) or _TOKEN_DEFAULT  # Corosync reads 0 as the default, except in the coefficient.
    if nodes > 2:
        token += (nodes - 2) * int(totem.get("token_coefficient", _COEFFICIENT_DEFAULT))
    return token, int(totem.get("consensus", 0)) or token * 12 // 10


def token_retransmit_timing(root: Section) -> tuple[int, int]:
    """Return Corosync's token retransmit interval in milliseconds, and the number of retransmits. Raises ValueError."""
    totem = root.merged_section("totem").values
    token, _ = effective_timeouts(root)
    retransmits = int(totem.get("token_retransmits_before_loss_const", 0)) or _RETRANSMITS_DEFAULT
    return int(totem.get("token_retransmit", 0)) or _retransmit_ms(token, retransmits), retransmits


def is_token_accepted(root: Section) -> bool:
    """Return whether Corosync can start with this token timeout. Raises ValueError."""
    return token_retransmit_timing(root)[0] >= _RETRANSMIT_MS_MIN


def has_outdated_pings(root: Section, links: Collection[int]) -> bool:
    """Return whether a link has ping settings that quorate generated in an earlier release, or for a different number
    of links.
    """
    interfaces = [interface_values(root, number) for number in links]
    defaults = _default_pings(len(links) == 1)
    return any(_has_generated_pings(values) and defaults.items() - values.items() for values in interfaces)


def interface_values(root: Section, number: int) -> dict[str, str]:
    """Return the values in the `interface` section of a link."""
    sections = root.merged_section("totem").subsections("interface")
    return next((section.values for section in sections if section.values.get("linknumber", "0") == str(number)), {})


def _check_timeouts(root: Section, settings: Settings) -> Iterator[_Finding]:
    try:
        token, consensus = effective_timeouts(root)
    except ValueError:
        yield "error", "totem", say("conf.no-times"), say("conf.correct-them")
        return
    total_ms, (expected_token, expected_consensus) = token + consensus, split_token_ms(settings.token_ms)
    if settings.token_ms <= total_ms <= _SLOW_FACTOR * settings.token_ms:
        return
    is_short = total_ms < settings.token_ms
    problem = say(
        "conf.token-short" if is_short else "conf.token-long",
        together_ms=total_ms,
        token=token,
        consensus=consensus,
        token_ms=settings.token_ms,
    )
    remedy = say("conf.write-times", token=expected_token, consensus=expected_consensus)
    yield "error" if is_short else "warning", "totem.token", problem, remedy


def _check_pings(root: Section, settings: Settings) -> Iterator[_Finding]:
    """Check the timeouts that libknet and Corosync use in addition to the token: retransmits and link pings."""
    try:
        token, consensus = effective_timeouts(root)
        retransmit_ms, retransmits = token_retransmit_timing(root)
        links = [link for link in settings.links if isinstance(link, UdpLink)]
        link_pings = [(link, _ping_timing(interface_values(root, link.number), token)) for link in links]
    except ValueError:
        return  # reported by `_check_timeouts`, or by Corosync itself
    if not is_token_accepted(root):
        problem = say("conf.token-refused", token=token, retransmit_ms=retransmit_ms, least=_RETRANSMIT_MS_MIN)
        yield "error", "totem.token", problem, say("conf.write-retransmits", retransmits=_retransmit_count(token))
    defaults = _default_pings(len(links) == 1)
    remedy = say("conf.write-pings", interval=defaults["knet_ping_interval"], timeout=defaults["knet_ping_timeout"])
    for link, pings in link_pings:
        if not pings.survives_lost_pong:
            problem = say("conf.link-shaky", link=link.name, timeout_ms=pings.timeout_ms, interval_ms=pings.interval_ms)
            yield "warning", f"totem.interface {link.number}", problem, remedy
    slowest_failover_ms, total_ms = (
        max((pings.timeout_ms for _, pings in link_pings), default=0) + _LINK_FAILOVER_MS,
        token + consensus,
    )
    if len(links) > 1 and slowest_failover_ms > total_ms:
        is_active = root.merged_section("totem").values.get("link_mode") == "active"
        code, min_token_ms = (
            # link failover takes longer than token plus consensus
            "conf.switched-off" if is_active else "conf.takeover-late",
            _PING_TIMEOUT_MS + _LINK_FAILOVER_MS,
        )
        longer_token_remedy = say("conf.longer-token", token_ms=min_token_ms)
        yield (
            "warning",
            "totem.token",
            say(code, needed_ms=slowest_failover_ms, together_ms=total_ms),
            longer_token_remedy if total_ms < min_token_ms else remedy,
        )


def _check_nodes(root: Section, settings: Settings) -> Iterator[_Finding]:
    ids_by_name: dict[str, str] = {}
    for number, node in enumerate(root.merged_section("nodelist").subsections("node"), start=1):
        name, id = node.values.get("name", ""), node.values.get("nodeid", "")
        if not name or not id:
            yield "error", f"nodelist.node {number}", say("conf.nameless-node"), say("conf.write-both")
            continue
        ids_by_name[name] = id
    for configured_node in settings.nodes:
        id = ids_by_name.pop(configured_node.name, "")
        if not id:
            yield (
                "error",
                "nodelist",
                say("conf.node-missing", node=configured_node.name),
                say("conf.add-node", id=configured_node.id),
            )
        elif id != str(configured_node.id):
            yield (
                "error",
                "nodelist",
                say("conf.other-id", node=configured_node.name, id=id, wanted=configured_node.id),
                say("conf.make-equal"),
            )
    for name in ids_by_name:
        yield "error", "nodelist", say("conf.unknown-node", node=name), say("conf.add-or-remove-node")


def _check_links(root: Section, settings: Settings) -> Iterator[_Finding]:
    if serial_links := _serial_link_names(settings):
        yield "error", "nodelist", say("conf.serial-there"), say("conf.remove-links", links=serial_links)
    links = {link.number: link for link in settings.links if isinstance(link, UdpLink)}
    if max(links, default=0) >= LINKS_MAX:
        yield "error", "nodelist", say("conf.number-there", most=LINKS_MAX - 1, number=max(links)), ""
    ports = {
        section.values.get("linknumber", "0"): section.values.get("mcastport")
        for section in root.merged_section("totem").subsections("interface")
    }
    for number, link in links.items():
        port = ports.get(str(number)) or str(PORT_DEFAULT + number)
        if port != str(link.port):
            problem = say("conf.other-port", link=link.name, port=link.port, here=port)
            yield "error", f"totem.interface {number}", problem, say("conf.write-port", port=link.port)
    for node in root.merged_section("nodelist").subsections("node"):
        name = node.values.get("name", "")
        for number, link in links.items():
            expected = link.addresses.get(name)
            actual = node.values.get(f"ring{number}_addr", "")
            if expected is not None and not _is_same_address(actual, expected):
                code = "conf.other-address" if actual else "conf.address-missing"
                problem = say(code, number=number, here=actual, address=expected, link=link.name)
                yield "error", f"nodelist, node {name}", problem, say("conf.make-equal")


def _check_quorum(root: Section, settings: Settings) -> Iterator[_Finding]:
    quorum = root.merged_section("quorum").values
    if quorum.get("provider") != "corosync_votequorum":
        yield "error", "quorum.provider", say("conf.no-provider"), say("conf.write-provider")
    two_node = quorum.get("two_node", "0") == "1"
    # In the message codes, "here" is corosync.conf and "there" is quorate.toml.
    if two_node != needs_two_node(settings, root) and len(settings.nodes) == 2:
        missing_code = "conf.two-node-there" if settings.quorum.two_node else "conf.two-node-decided"
        yield (
            "warning",
            "quorum.two_node",
            say("conf.two-node-here" if two_node else missing_code),
            say("conf.make-equal"),
        )


def _is_same_address(actual: str, expected: str) -> bool:
    try:
        return ipaddress.ip_address(actual) == ipaddress.ip_address(expected)
    except ValueError:
        return False


def check_running(cmap: Mapping[str, int | float | str], settings: Settings) -> list[Sentence]:
    """Return the problems of a running Corosync, based on the `totem.` and `runtime.config.totem.` keys of its cmap.

    The file may have changed since Corosync started. Timeouts that are missing from the cmap are not checked.
    """
    problems: list[Sentence] = []
    cipher, has_secauth = str(cmap.get("totem.crypto_cipher", "")), cmap.get("totem.secauth") == "on"
    if cipher in ("", "none") and not (has_secauth and not cipher):
        problems.append(say("conf.runs-open"))  # Corosync runs without encryption
    token, consensus = cmap.get("runtime.config.totem.token"), cmap.get("runtime.config.totem.consensus")
    if isinstance(token, int) and isinstance(consensus, int) and token + consensus < settings.token_ms:
        total_ms = token + consensus
        problems.append(
            say("conf.runs-short", together_ms=total_ms, token=token, consensus=consensus, token_ms=settings.token_ms)
        )
    return problems


def has_cmap_socket(sockets: Iterable[str]) -> bool:
    """Return whether one of the given lines of /proc/net/unix is Corosync's `cmap` socket.

    libqb creates the socket in the abstract namespace. Its name then starts and ends with zero bytes, which are shown
    as @. If /etc/libqb/force-filesystem-sockets exists, libqb creates a file instead, in the directory that it was
    built for (/tmp on Debian).
    """
    return any(_is_cmap_socket(line.strip().split(maxsplit=7)) for line in sockets)


def _is_cmap_socket(fields: list[str]) -> bool:
    """Return whether a line of /proc/net/unix is Corosync's cmap socket.

    `fields` holds the address, references, protocol, flags, type, state, inode and name.
    """
    if len(fields) < 8:
        return False
    name = fields[7]
    return name.rstrip("@") == "@cmap" or (
        name.startswith("/") and name.endswith("/cmap") and fields[3] == _LISTENING_FLAG
    )


def key_file_problem(size: int, mode: int, owner: int) -> LocalizedText:
    """Return what is wrong with Corosync's key file, with the remedy, or "" if nothing is."""
    if mode & 0o077:
        return with_remedy(say("conf.key-open", mode=f"{mode & 0o7777:04o}"), say("conf.close-key"))
    if owner != 0:
        return with_remedy(say("conf.key-of-other", owner=owner), say("conf.own-key"))
    if not _KEY_BYTES_MIN <= size <= _KEY_BYTES_MAX:
        problem = say("conf.key-length", size=size, least=_KEY_BYTES_MIN, most=_KEY_BYTES_MAX)
        return with_remedy(problem, say("conf.make-key"))
    return ""


def key_file_path(text: str, source: str) -> str:
    """Return the path of the key file that Corosync uses with this configuration. Raises ConfError."""
    return parse_conf(text, source).merged_section("totem").values.get("keyfile", KEY_FILE_DEFAULT)
