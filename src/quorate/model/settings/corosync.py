"""corosync.conf: written from quorate's settings, read, and checked against them. Pure text.

Decided here: what a sound file for quorate is. knet with every udp link, aes256 and sha256, and times such that a peer is
lost after quorate's `token_ms`, as with the embedded engine: Corosync forms a new ring after token plus consensus
(corosync.conf(5)), so the two share `token_ms`, 5 to 6, and nothing is added for the number of nodes. Without
encryption, with other nodes or addresses than quorate.toml's, or with times shorter than quorate is told to keep, a
file is refused.

The links' pings have times of their own, by the rules of libknet (threads_heartbeat.c, threads_tx.c): it looks at a link every
200 ms, whatever the file says, and sends nothing over one that has not answered for knet_ping_timeout, until it has answered three
times. So a link that is the only one is given up late: nothing takes over from it. One of several is given up soon enough for the
others to carry the messages before a peer is lost. With `link_mode: active` they carry all of them at any time, so a cut cable loses
none. Only an interface that is switched off still matters: until libknet gives its link up, it sends nothing over links with a higher
number either.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable, Iterator, Mapping

import msgspec

from quorate.model.harmless import unseen
from quorate.model.sentences import Said, Sentence, say, with_remedy
from quorate.model.settings import SerialLink, Settings, UdpLink
from quorate.model.words import SaidError, in_words

CONF_FILE_DEFAULT = "/etc/corosync/corosync.conf"
KEY_FILE_DEFAULT = "/etc/corosync/authkey"
KEY_BYTES = 256
_KEY_BYTES_MIN, _KEY_BYTES_MAX = 128, 4096
LINKS_MAX = 8  # knet's
_TOKEN_DEFAULT, _COEFFICIENT_DEFAULT = 3000, 650
PORT_DEFAULT = 5405
_SLOW = 3  # times token_ms
TIMES_COMMENT = "# Together token_ms"
LINK_MODE = "link_mode: active"  # each message over all links
_RETRANSMITS_DEFAULT = 4  # before a token counts as lost
_RETRANSMIT_MS_MIN = 30  # Corosync refuses a file with less
_LOOK_MS = 200  # how often libknet looks at its links
_PING_TIMEOUT_ALONE_MS, _PING_TIMEOUT_MS = 2000, 700
_FORMER_PING_TIMEOUT_MS_MAX = 250  # what earlier versions wrote, with a fifth of it as the interval
_TAKEOVER_MS = 300  # a look late, and the members find each other again
_LISTENS = "00010000"  # __SO_ACCEPTCON of the kernel


class ConfError(SaidError):
    """The text is not a corosync.conf; names the line."""

    def __init__(self, source: str, line: int, what: Sentence, remedy: Said) -> None:
        self.place = say("flaws.line-of", element=source, line=line)
        self.what = what
        self.remedy = remedy
        self.problem = with_remedy(what, remedy)
        super().__init__(say("flaws.at", place=self.place, problem=self.problem))


class Section(msgspec.Struct):
    """`values` in the order of the file; of a key that stands twice the last counts, as in Corosync."""

    name: str
    line: int = 0
    values: dict[str, str] = msgspec.field(default_factory=dict)
    sections: list[Section] = msgspec.field(default_factory=list)

    def all(self, name: str) -> list[Section]:
        return [each for each in self.sections if each.name == name]

    def merged(self, name: str) -> Section:
        """All sections of a name as one: Corosync reads them so."""
        merged = Section(name)
        for each in self.all(name):
            merged.line = merged.line or each.line
            merged.values.update(each.values)
            merged.sections += each.sections
        return merged


class ConfProblem(msgspec.Struct, frozen=True, kw_only=True):
    """Something that is wrong with a corosync.conf, or unwise. `severity` is "error" or "warning"."""

    severity: str
    place: Said
    what: Sentence
    remedy: Said

    @property
    def problem(self) -> Said:
        return with_remedy(self.what, self.remedy)

    @property
    def said(self) -> Sentence:
        return say("flaws.at", place=self.place, problem=self.problem)

    def __str__(self) -> str:
        return in_words(self.said)


def times(token_ms: int) -> tuple[int, int]:
    """Corosync's (token, consensus) that together are `token_ms`; consensus is at least 1.2 times the token."""
    token = token_ms * 5 // 11
    return token, token_ms - token


def rings(settings: Settings) -> dict[int, UdpLink]:
    """The links by Corosync's numbers, which are their own. Raises SaidError for what Corosync cannot do."""
    if serial := _serial(settings):
        raise SaidError(say("conf.no-serial", links=serial))
    links = {link.number: link for link in settings.links if isinstance(link, UdpLink)}
    if not links:
        raise SaidError(say("conf.no-udp"))
    if 0 not in links:
        raise SaidError(say("conf.no-first-link"))
    if max(links) >= LINKS_MAX:
        raise SaidError(say("conf.link-number", most=LINKS_MAX - 1, link=links[max(links)].name))
    return dict(sorted(links.items()))


def _serial(settings: Settings) -> tuple[str, ...]:
    return tuple(link.name for link in settings.links if isinstance(link, SerialLink))


def _retransmits(token: int) -> int:
    """How often Corosync may send the token again while it waits for one: as often as it wants, or as a short one allows."""
    fitting = (
        count for count in range(_RETRANSMITS_DEFAULT, 1, -1) if _retransmit_ms(token, count) >= _RETRANSMIT_MS_MIN
    )
    return next(fitting, 1)


def _retransmit_ms(token: int, retransmits: int) -> int:
    return int(token / (retransmits + 0.2))


def time_lines(token_ms: int) -> list[str]:
    token, consensus = times(token_ms)
    retransmits = _retransmits(token)
    return [
        f"    {TIMES_COMMENT} = {token_ms} of quorate: a peer is lost after both have passed.",
        f"    token: {token}",
        "    token_coefficient: 0",
        *([f"    token_retransmits_before_loss_const: {retransmits}"] if retransmits != _RETRANSMITS_DEFAULT else []),
        f"    consensus: {consensus}",
    ]


class Pings(msgspec.Struct, frozen=True):
    """How a link is watched. Milliseconds; `interval_ms` as libknet keeps it."""

    interval_ms: int
    timeout_ms: int

    @property
    def is_steady(self) -> bool:
        """Whether a link lives on when an answer is lost."""
        return self.timeout_ms >= 2 * self.interval_ms + _LOOK_MS // 2

    def takes_over_within(self, token_ms: int) -> bool:
        return self.timeout_ms + _TAKEOVER_MS <= token_ms


def _own_pings(is_alone: bool) -> dict[str, str]:
    timeout = _PING_TIMEOUT_ALONE_MS if is_alone else _PING_TIMEOUT_MS
    return {"knet_ping_interval": str(_LOOK_MS), "knet_ping_timeout": str(timeout), "knet_pong_count": "2"}


def _pings(interface: Mapping[str, str], token: int) -> Pings:
    """The pings of a link, by Corosync's defaults where the file says nothing. Raises ValueError."""
    pongs = int(interface.get("knet_pong_count", 0)) or 2
    interval = int(interface.get("knet_ping_interval", 0)) or token // (2 * pongs)
    timeout = int(interface.get("knet_ping_timeout", 0)) or token // pongs
    return Pings(max(1, -(-interval // _LOOK_MS)) * _LOOK_MS, timeout)


def _is_by_quorate(interface: Mapping[str, str]) -> bool:
    """Whether the pings are what this version or an earlier one wrote, and not chosen by a person."""
    given = {key: interface.get(key, "") for key in _own_pings(True)}
    if given in (_own_pings(True), _own_pings(False)):
        return True
    interval, timeout, pongs = given.values()
    is_former = (
        timeout.isdecimal() and int(timeout) <= _FORMER_PING_TIMEOUT_MS_MAX and interval == str(int(timeout) // 5)
    )
    return is_former and pongs == "2"


def interface_lines(number: int, link: UdpLink, token_ms: int, known: Mapping[str, str], is_alone: bool) -> list[str]:
    """The lines of a link's `interface` section. `known`: what the file says of it already. Pings that a person has chosen stay if they
    serve."""
    chosen = {key: value for key, value in known.items() if key.startswith(("knet_ping_", "knet_pong_"))}
    if chosen and not _serve(chosen, token_ms, is_alone):
        known = {key: value for key, value in known.items() if key not in chosen}
        chosen = {}
    values = {
        **({} if chosen else _own_pings(is_alone)),
        **known,
        "linknumber": str(number),
        "mcastport": str(link.port),
    }
    first = ("linknumber", "mcastport")
    ordered = [*first, *(key for key in values if key not in first)]
    return ["    interface {", *(f"        {key}: {values[key]}" for key in ordered), "    }"]


def _serve(chosen: Mapping[str, str], token_ms: int, is_alone: bool) -> bool:
    if _is_by_quorate(chosen):
        return False  # written anew, for the links that there are now
    try:
        pings = _pings(chosen, times(token_ms)[0])
    except ValueError:
        return False
    return pings.is_steady and (is_alone or pings.takes_over_within(token_ms))


def nodelist_lines(settings: Settings, links: Mapping[int, UdpLink]) -> list[str]:
    lines = ["nodelist {"]
    for node in settings.nodes:
        lines += ["    node {", f"        name: {node.name}", f"        nodeid: {node.id}"]
        lines += [f"        ring{number}_addr: {link.addresses[node.name]}" for number, link in links.items()]
        lines += [f"        quorum_votes: {node.votes}", "    }"]
    return [*lines, "}"]


def is_pair(settings: Settings, root: Section | None = None) -> bool:
    """Whether votequorum must let each of two nodes go on alone. It knows neither arbiters nor the tie breaker, and its no takes away the
    quorum that these give (`core/quorum/rights`). Who may go on is decided there. `root`: of a file that there is. With a quorum device,
    which has a vote, Corosync refuses `two_node`."""
    has_device = root is not None and bool(root.merged("quorum").all("device"))
    others_decide = settings.quorum.auto_tie_breaker or any(arbiter.weight for arbiter in settings.arbiters)
    are_equal = len(settings.nodes) == 2 and all(node.votes == 1 for node in settings.nodes)
    return settings.quorum.two_node or (are_equal and others_decide and not has_device)


def write(settings: Settings, log_file: str = "", key_file: str = "") -> str:
    """The text of corosync.conf for these settings. Raises SaidError for settings that Corosync cannot do."""
    links = rings(settings)
    if any(node.votes == 0 for node in settings.nodes) and settings.quorum.two_node:
        raise SaidError(say("conf.votes-of-two"))
    lines = [
        "# Written by quorate from its own configuration; `quorate check` compares the two.",
        "totem {",
        "    version: 2",
        f"    cluster_name: {settings.cluster}",
        "    transport: knet",
        f"    {LINK_MODE}",
        "    crypto_cipher: aes256",
        "    crypto_hash: sha256",
        *([f"    keyfile: {key_file}"] if key_file else []),
        *time_lines(settings.token_ms),
    ]
    for number, link in links.items():
        lines += interface_lines(number, link, settings.token_ms, {}, len(links) == 1)
    lines += ["}", "", *nodelist_lines(settings, links), "", "quorum {", "    provider: corosync_votequorum"]
    if is_pair(settings):
        lines += ["    two_node: 1"]
    lines += [f"    wait_for_all: {int(settings.quorum.wait_for_all)}", "}", "", "logging {"]
    if log_file:
        lines += ["    to_logfile: yes", f"    logfile: {log_file}", "    to_syslog: no", "    to_stderr: no"]
    else:
        lines += ["    to_syslog: yes", "    to_stderr: no"]
    lines += ["    timestamp: hires", "}", ""]
    return "\n".join(lines)


def parse(text: str, source: str) -> Section:
    """The sections of a corosync.conf. Raises ConfError."""
    text = _as_corosync_sees(text, source)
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
            path[-1].values[key.strip()] = value.strip()
    if len(path) > 1:
        raise ConfError(source, path[-1].line, say("conf.open-section", section=path[-1].name), say("conf.add-brace"))
    return root


def _as_corosync_sees(text: str, source: str) -> str:
    """The text as Corosync reads it. A byte order mark belongs to the first word for it, so that a section behind it does not count; before
    a comment it does no harm. Raises ConfError."""
    if "\0" in text:
        raise ConfError(source, 1, say("conf.no-utf8"), say("conf.save-as-utf8"))
    bare = text.removeprefix("\ufeff")
    if bare != text and bare.partition("\n")[0].strip()[:1] not in ("", "#"):
        raise ConfError(source, 1, say("conf.marked"), say("conf.save-without-mark"))
    return bare


def check(text: str, settings: Settings, source: str = CONF_FILE_DEFAULT) -> list[ConfProblem]:
    """What is wrong with a file, or unwise, for a node with these settings."""
    try:
        root = parse(text, source)
    except ConfError as error:
        return [ConfProblem(severity="error", place=error.place, what=error.what, remedy=error.remedy)]
    found = [
        ConfProblem(
            severity="warning",
            place=f"{source}:{at}",
            what=say("conf.unseen", characters=names),
            remedy=say("conf.type-again"),
        )
        for at, line in enumerate(text.split("\n"), start=1)
        if (names := unseen(line)) and line.strip()[:1] not in ("", "#", "\ufeff")
    ]
    for part in (_check_totem, _check_times, _check_pings, _check_nodes, _check_links, _check_quorum):
        found += (
            ConfProblem(severity=severity, place=f"{source}: {place}", what=what, remedy=remedy)
            for severity, place, what, remedy in part(root, settings)
        )
    return found


_Finding = tuple[str, str, Sentence, Said]  # severity, place, what is wrong, what to do


def _check_totem(root: Section, settings: Settings) -> Iterator[_Finding]:
    totem = root.merged("totem").values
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
    secured = totem.get("secauth", "off") == "on"
    cipher = totem.get("crypto_cipher", "aes256" if secured else "none")
    digest = totem.get("crypto_hash", "sha256" if secured else "none")
    if cipher == "none":
        yield "error", "totem.crypto_cipher", say("conf.no-encryption"), say("conf.encrypt")
    elif digest == "none":
        yield "error", "totem.crypto_hash", say("conf.no-authentication"), say("conf.authenticate")
    elif digest in ("md5", "sha1"):
        yield "warning", "totem.crypto_hash", say("conf.weak-hash", hash=digest), say("conf.use-sha256")


def effective_times(root: Section) -> tuple[int, int]:
    """(token, consensus) in milliseconds as Corosync will run, by its defaults and the number of nodes. Raises
    ValueError."""
    totem = root.merged("totem").values
    nodes = len(root.merged("nodelist").all("node"))
    token = int(totem.get("token", _TOKEN_DEFAULT))
    if nodes > 2:
        token += (nodes - 2) * int(totem.get("token_coefficient", _COEFFICIENT_DEFAULT))
    return token, int(totem.get("consensus", token * 12 // 10))


def retransmission(root: Section) -> tuple[int, int]:
    """The milliseconds after which Corosync sends the token again, and how often it does. Raises ValueError."""
    totem = root.merged("totem").values
    token, _ = effective_times(root)
    retransmits = int(totem.get("token_retransmits_before_loss_const", 0)) or _RETRANSMITS_DEFAULT
    return int(totem.get("token_retransmit", 0)) or _retransmit_ms(token, retransmits), retransmits


def is_taken(root: Section) -> bool:
    """Whether Corosync starts with this token. Raises ValueError."""
    return retransmission(root)[0] >= _RETRANSMIT_MS_MIN


def is_outdated(root: Section, links: Collection[int]) -> bool:
    """Whether the pings of a link are quorate's, of an earlier version or for another number of links."""
    known = [interface(root, number) for number in links]
    own = _own_pings(len(links) == 1)
    return any(_is_by_quorate(each) and own.items() - each.items() for each in known)


def interface(root: Section, number: int) -> dict[str, str]:
    """What the file says of the link."""
    sections = root.merged("totem").all("interface")
    return next((each.values for each in sections if each.values.get("linknumber", "0") == str(number)), {})


def _check_times(root: Section, settings: Settings) -> Iterator[_Finding]:
    try:
        token, consensus = effective_times(root)
    except ValueError:
        yield "error", "totem", say("conf.no-times"), say("conf.correct-them")
        return
    together, (good_token, good_consensus) = token + consensus, times(settings.token_ms)
    if settings.token_ms <= together <= _SLOW * settings.token_ms:
        return
    is_short = together < settings.token_ms
    what = say(
        "conf.token-short" if is_short else "conf.token-long",
        together_ms=together,
        token=token,
        consensus=consensus,
        token_ms=settings.token_ms,
    )
    remedy = say("conf.write-times", token=good_token, consensus=good_consensus)
    yield "error" if is_short else "warning", "totem.token", what, remedy


def _check_pings(root: Section, settings: Settings) -> Iterator[_Finding]:
    """What libknet and Corosync make of the times beyond the token."""
    try:
        token, consensus = effective_times(root)
        retransmit_ms, retransmits = retransmission(root)
        links = [link for link in settings.links if isinstance(link, UdpLink)]
        watched = [(link, _pings(interface(root, link.number), token)) for link in links]
    except ValueError:
        return  # told by the times, or by Corosync itself
    if not is_taken(root):
        what = say("conf.token-refused", token=token, retransmit_ms=retransmit_ms, least=_RETRANSMIT_MS_MIN)
        yield "error", "totem.token", what, say("conf.write-retransmits", retransmits=_retransmits(token))
    good = _own_pings(len(links) == 1)
    remedy = say("conf.write-pings", interval=good["knet_ping_interval"], timeout=good["knet_ping_timeout"])
    for link, pings in watched:
        if not pings.is_steady:
            what = say("conf.link-shaky", link=link.name, timeout_ms=pings.timeout_ms, interval_ms=pings.interval_ms)
            yield "warning", f"totem.interface {link.number}", what, remedy
    slowest, together = max((pings.timeout_ms for _, pings in watched), default=0) + _TAKEOVER_MS, token + consensus
    if len(links) > 1 and slowest > together:
        is_active = root.merged("totem").values.get("link_mode") == "active"
        code, least = "conf.switched-off" if is_active else "conf.takeover-late", _PING_TIMEOUT_MS + _TAKEOVER_MS
        longer = say("conf.longer-token", token_ms=least)
        yield (
            "warning",
            "totem.token",
            say(code, needed_ms=slowest, together_ms=together),
            longer if together < least else remedy,
        )


def _check_nodes(root: Section, settings: Settings) -> Iterator[_Finding]:
    listed: dict[str, str] = {}
    for number, node in enumerate(root.merged("nodelist").all("node"), start=1):
        name, id = node.values.get("name", ""), node.values.get("nodeid", "")
        if not name or not id:
            yield "error", f"nodelist.node {number}", say("conf.nameless-node"), say("conf.write-both")
            continue
        listed[name] = id
    for known in settings.nodes:
        id = listed.pop(known.name, "")
        if not id:
            yield "error", "nodelist", say("conf.node-missing", node=known.name), say("conf.add-node", id=known.id)
        elif id != str(known.id):
            yield (
                "error",
                "nodelist",
                say("conf.other-id", node=known.name, id=id, wanted=known.id),
                say("conf.make-equal"),
            )
    for name in listed:
        yield "error", "nodelist", say("conf.unknown-node", node=name), say("conf.add-or-remove-node")


def _check_links(root: Section, settings: Settings) -> Iterator[_Finding]:
    if serial := _serial(settings):
        yield "error", "nodelist", say("conf.serial-there"), say("conf.remove-links", links=serial)
    links = {link.number: link for link in settings.links if isinstance(link, UdpLink)}
    if max(links, default=0) >= LINKS_MAX:
        yield "error", "nodelist", say("conf.number-there", most=LINKS_MAX - 1, number=max(links)), ""
    ports = {
        each.values.get("linknumber", "0"): each.values.get("mcastport")
        for each in root.merged("totem").all("interface")
    }
    for number, link in links.items():
        port = ports.get(str(number)) or str(PORT_DEFAULT + number)
        if port != str(link.port):
            what = say("conf.other-port", link=link.name, port=link.port, here=port)
            yield "error", f"totem.interface {number}", what, say("conf.write-port", port=link.port)
    for node in root.merged("nodelist").all("node"):
        name = node.values.get("name", "")
        for number, link in links.items():
            wanted = link.addresses.get(name)
            given = node.values.get(f"ring{number}_addr", "")
            if wanted is not None and not _same_address(given, wanted):
                code = "conf.other-address" if given else "conf.address-missing"
                what = say(code, number=number, here=given, address=wanted, link=link.name)
                yield "error", f"nodelist, node {name}", what, say("conf.make-equal")


def _check_quorum(root: Section, settings: Settings) -> Iterator[_Finding]:
    quorum = root.merged("quorum").values
    if quorum.get("provider") != "corosync_votequorum":
        yield "error", "quorum.provider", say("conf.no-provider"), say("conf.write-provider")
    two_node = quorum.get("two_node", "0") == "1"
    if two_node != is_pair(settings, root) and len(settings.nodes) == 2:
        missing = "conf.two-node-there" if settings.quorum.two_node else "conf.two-node-decided"
        yield "warning", "quorum.two_node", say("conf.two-node-here" if two_node else missing), say("conf.make-equal")


def _same_address(given: str, wanted: str) -> bool:
    try:
        return ipaddress.ip_address(given) == ipaddress.ip_address(wanted)
    except ValueError:
        return False


def running_faults(facts: Mapping[str, int | float | str], settings: Settings) -> list[Sentence]:
    """What is wrong with a Corosync that runs already, by its map (keys of `totem.` and `runtime.config.totem.`): its file
    may have been changed since it was started. Times that the map does not tell are not judged."""
    found: list[Sentence] = []
    cipher, secured = str(facts.get("totem.crypto_cipher", "")), facts.get("totem.secauth") == "on"
    if cipher in ("", "none") and not (secured and not cipher):
        found.append(say("conf.runs-open"))
    token, consensus = facts.get("runtime.config.totem.token"), facts.get("runtime.config.totem.consensus")
    if isinstance(token, int) and isinstance(consensus, int) and token + consensus < settings.token_ms:
        together = token + consensus
        found.append(
            say("conf.runs-short", together_ms=together, token=token, consensus=consensus, token_ms=settings.token_ms)
        )
    return found


def answers(sockets: Iterable[str]) -> bool:
    """Whether Corosync listens at one of the lines of /proc/net/unix: on the socket of its map, `cmap`. libqb makes it in the abstract
    namespace (its name then ends with zero bytes; both are shown as @), or as a file where /etc/libqb/force-filesystem-sockets exists:
    in the directory that libqb was built for, /tmp on Debian."""
    return any(_is_map(line.strip().split(maxsplit=7)) for line in sockets)


def _is_map(fields: list[str]) -> bool:
    """Whether a line of /proc/net/unix is the socket of Corosync's map. `fields`: address, references, protocol, flags, type, state, inode,
    name."""
    if len(fields) < 8:
        return False
    name = fields[7]
    return name.rstrip("@") == "@cmap" or (name.startswith("/") and name.endswith("/cmap") and fields[3] == _LISTENS)


def key_problem(size: int, mode: int, owner: int) -> Said:
    """What is wrong with Corosync's key file, and the remedy; "" for nothing."""
    if mode & 0o077:
        return with_remedy(say("conf.key-open", mode=f"{mode & 0o7777:04o}"), say("conf.close-key"))
    if owner != 0:
        return with_remedy(say("conf.key-of-other", owner=owner), say("conf.own-key"))
    if not _KEY_BYTES_MIN <= size <= _KEY_BYTES_MAX:
        what = say("conf.key-length", size=size, least=_KEY_BYTES_MIN, most=_KEY_BYTES_MAX)
        return with_remedy(what, say("conf.make-key"))
    return ""


def key_file(text: str, source: str) -> str:
    """Where Corosync with this file looks for its key. Raises ConfError."""
    return parse(text, source).merged("totem").values.get("keyfile", KEY_FILE_DEFAULT)
