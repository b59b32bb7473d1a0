"""Interprets the statements of one node's keepalived.conf as keepalived 2 does.

Every statement is converted, refused, reported as a difference, or known to have no meaning without VRRP (`keywords`).
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_interface

from quorate.model.addresses.parameters import AddressParameterError, parse_address_parameters
from quorate.model.files.keepalived import SourceLine, Statement, StatementTree, VrrpInstance
from quorate.model.migration import MigrationError, import_error
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say
from quorate.model.values import parse_digits

from . import keywords
from .differences import Difference
from .roles import OWNER_PRIORITY, Address, Check, Command, NodeConfiguration, Notification, Role, Track

NOTIFY_KEYWORDS = ("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify")
_TRACK_KEYWORDS = ("track_script", "track_process", "track_interface")
_ADDRESS_KEYWORDS = ("virtual_ipaddress", "virtual_ipaddress_excluded")
_SOURCE_KEYWORDS = ("unicast_src_ip", "mcast_src_ip")
_INSTANCE_KEYWORDS = (
    *("interface", "state", "priority", "preempt", "nopreempt", "unicast_peer", "dont_track_primary"),
    *(*_ADDRESS_KEYWORDS, *_SOURCE_KEYWORDS, *_TRACK_KEYWORDS, *NOTIFY_KEYWORDS),
)
_DEFINITION_KEYWORDS = {
    "vrrp_script": ("script", "interval", "timeout", "weight", "rise", "fall", "user"),
    "vrrp_track_process": ("process", "quorum", "weight"),
}
_QUOTED = lazy_pattern(r"""'[^']*'|"[^"]*"|\\.""")
_SHELL_OPERATORS = ("|", "&&", ";", ">", "<", "$(", "`")
_SECONDS_MAX = 86_400


def interpret_node(tree: StatementTree, file: str, node: str, *peers: str) -> NodeConfiguration:
    """Return what the file means on `node`. Raises MigrationError."""
    if tree.placeholder is not None:
        raise _error_at(tree.placeholder, say("conversion.template"))
    _check_keywords(tree.statements)
    for problem in tree.conf.problems:
        raise _error_at(SourceLine(problem.file, problem.line), problem.message)
    _check_characters(tree.statements)
    for name, line in tree.conditions:
        if name not in (node, *peers):
            raise _error_at(line, say("conversion.other-host", name=name, node=node, peer=", ".join(peers)))
    if not tree.conf.instances:
        raise import_error(file, say("conversion.no-instance"))
    return _Interpreter(tree).interpret(node)


def _check_keywords(statements: Sequence[Statement]) -> None:
    for statement in statements:
        if (refusal := keywords.refusal_of(statement.words[0])) is not None:
            raise _error_at(statement.line, refusal)
        if statement.words[0] not in (*_TRACK_KEYWORDS, "group"):  # These blocks hold names, not keywords.
            _check_keywords(statement.block or ())


def _check_characters(statements: Sequence[Statement]) -> None:
    """Check that all words can be stored in the CIB and shown on a terminal."""
    for statement in statements:
        if not all(word.replace("\t", " ").isprintable() for word in statement.words):
            raise _error_at(statement.line, say("conversion.bad-text"))
        _check_characters(statement.block or ())


class _Interpreter:
    """Interprets one file, and collects its differences."""

    def __init__(self, tree: StatementTree) -> None:
        self._tree = tree
        self._differences: dict[Sentence, Difference] = {}
        self._user, self._is_secure, self._default_nic = "", False, ""
        self._definitions: dict[tuple[str, str], Statement] = {}
        self._own_addresses: list[str] = []
        self._peer_addresses: list[str] = []

    def interpret(self, node: str) -> NodeConfiguration:
        known = ("global_defs", "vrrp_instance", "vrrp_sync_group", *_DEFINITION_KEYWORDS)
        statements = self._select(self._tree.statements, known)
        for statement in statements:
            if statement.words[0] == "global_defs":
                self._load_global_definitions(statement)
            elif self._definitions.setdefault((statement.words[0], _argument(statement)), statement) is not statement:
                raise _error_at(statement.line, say("conversion.twice", name=statement.words[1]))
        instances = {instance.name: instance for instance in self._tree.conf.instances}
        roles = [
            self._group_role(statement, instances)
            for statement in statements
            if statement.words[0] == "vrrp_sync_group"
        ]
        roles += [self._instance_role(instance, is_grouped=False) for instance in instances.values()]
        return NodeConfiguration(
            node=node,
            roles=tuple(roles),
            statements=self._tree.statements,
            own_addresses=tuple(self._own_addresses),
            peer_addresses=tuple(self._peer_addresses),
            differences=tuple(self._differences.values()),
        )

    def _report(self, statement: Statement, consequence: Sentence) -> None:
        place = f"{_format_place(statement.line)} ({statement.words[0]})"
        self._differences.setdefault(consequence, Difference(place=place, consequence=consequence))

    def _select(self, statements: Sequence[Statement] | None, known: Sequence[str]) -> list[Statement]:
        """Return the statements with these keywords, and account for all others."""
        selected = []
        for statement in statements or ():
            keyword = statement.words[0]
            if keyword in known:
                selected.append(statement)
            elif (consequence := keywords.consequence_of(keyword)) is not None:
                self._report(statement, consequence)
            elif keywords.has_no_meaning(keyword):
                continue
            elif statement.block:
                raise _error_at(statement.line, say("conversion.unknown-block", keyword=keyword))
            else:
                self._report(statement, say("conversion.unknown", keyword=keyword))
        return selected

    def _load_global_definitions(self, statement: Statement) -> None:
        for child in self._select(statement.block, ("script_user", "enable_script_security", "default_interface")):
            if child.words[0] == "script_user":
                self._user = ":".join((_argument(child), *child.words[2:3]))
            elif child.words[0] == "default_interface":
                self._default_nic = _argument(child)
            else:
                self._is_secure = True

    def _group_role(self, statement: Statement, free_instances: dict[str, VrrpInstance]) -> Role:
        """Return the role of a sync group, and remove its members from `free_instances`."""
        children = self._select(statement.block, ("group", *_TRACK_KEYWORDS, *NOTIFY_KEYWORDS))
        members = []
        for entry in _entries(children, "group"):
            for name in entry.words:
                if name not in free_instances:
                    raise _error_at(entry.line, say("conversion.no-member", name=name))
                members.append(self._instance_role(free_instances.pop(name), is_grouped=True))
        if not members:
            raise _error_at(statement.line, say("conversion.no-address", name=statement.words[1]))
        is_owner = any(member.priority == OWNER_PRIORITY for member in members)
        own_tracks = self._tracks(children, is_grouped=False, is_owner=is_owner)
        return Role(
            name=statement.words[1],
            place=_format_place(statement.line),
            addresses=tuple(address for member in members for address in member.addresses),
            priorities={ip: priority for member in members for ip, priority in member.priorities.items()},
            preempts=all(member.preempts for member in members),
            tracks=tuple(dict.fromkeys((*(track for member in members for track in member.tracks), *own_tracks))),
            notifications=(
                *(notification for member in members for notification in member.notifications),
                *self._notifications("GROUP", statement.words[1], children),
            ),
        )

    def _instance_role(self, instance: VrrpInstance, *, is_grouped: bool) -> Role:
        statement = self._definitions["vrrp_instance", instance.name]
        children = self._select(statement.block, _INSTANCE_KEYWORDS)
        by_keyword = {child.words[0]: child for child in children}
        own_addresses = [_ip_argument(child) for child in children if child.words[0] in _SOURCE_KEYWORDS]
        peer_addresses = [ip for ip in instance.peers if ip not in own_addresses]  # Many files list both nodes.
        if len(peer_addresses) > 1:
            raise _error_at(by_keyword["unicast_peer"].line, say("conversion.many-peers"))
        nic = instance.interface or self._default_nic
        addresses = tuple(self._address(entry, nic) for entry in _entries(children, *_ADDRESS_KEYWORDS))
        if not addresses:
            raise _error_at(statement.line, say("conversion.no-address", name=instance.name))
        self._own_addresses += own_addresses
        self._peer_addresses += peer_addresses
        is_owner = instance.priority == OWNER_PRIORITY
        tracks = [
            track
            for track in self._tracks(children, is_grouped=is_grouped, is_owner=is_owner)
            if not track.check.interface or track.check.interface != instance.interface  # keepalived ignores these.
        ]
        has_own_address = any(address.nic == instance.interface for address in addresses)  # It follows the carrier.
        if instance.interface and not has_own_address and "dont_track_primary" not in by_keyword:
            tracks.append(Track(check=Check(name=instance.interface, interface=instance.interface)))
        if has_own_address and "dont_track_primary" in by_keyword:
            self._report(by_keyword["dont_track_primary"], say("conversion.follows-carrier"))
        preempts = "nopreempt" not in by_keyword or instance.state == "MASTER" or is_owner
        if preempts and "nopreempt" in by_keyword:
            self._report(by_keyword["nopreempt"], say("conversion.nopreempt-ignored"))
        return Role(
            name=instance.name,
            place=_format_place(statement.line),
            addresses=addresses,
            priorities={min(address.ip for address in addresses): instance.priority},
            preempts=preempts,
            silence_ms=round(3000 * instance.advertisement_s),
            tracks=tuple(tracks),
            notifications=tuple(self._notifications("INSTANCE", instance.name, children)),
        )

    def _address(self, entry: Statement, default_nic: str) -> Address:
        interface = ip_interface(entry.words[0])  # The parser has validated it.
        options: dict[str, str] = {}
        words = iter(entry.words[1:])
        for word in words:
            value = next(words, "") if word in ("dev", "label", "brd", "broadcast", "scope") else ""
            if not value or (word == "scope" and value != "global"):
                raise _error_at(entry.line, keywords.refusal_of(word) or say("conversion.address-option", option=word))
            options[word] = value
        nic, label = options.get("dev", default_nic), options.get("label", "")
        if not nic:
            raise _error_at(entry.line, say("conversion.no-interface", address=entry.words[0]))
        if label and not label.startswith(f"{nic}:"):
            self._report(entry, say("conversion.label", label=label, new_label=f"{nic}:{label.rpartition(':')[2]}"))
        address = Address(
            ip=str(interface.ip),
            prefix_length=interface.network.prefixlen,
            nic=nic,
            label=label.rpartition(":")[2],
            broadcast=options.get("brd", options.get("broadcast", "")),
        )
        try:
            parse_address_parameters(address.parameters)
        except AddressParameterError as error:
            raise import_error(
                _format_place(entry.line), say("conversion.bad-address", problem=error.localized_message)
            ) from None
        return address

    def _tracks(self, children: Sequence[Statement], *, is_grouped: bool, is_owner: bool) -> Iterator[Track]:
        for keyword in _TRACK_KEYWORDS:
            seen_names = set()
            for entry in _entries(children, keyword):
                track = self._track(keyword, entry)
                if track is None or entry.words[0] in seen_names:
                    continue
                seen_names.add(entry.words[0])
                if not track.weight or not (is_grouped or is_owner):
                    yield track
                elif is_grouped and keyword != "track_script":
                    self._report(entry, say("conversion.weight-dropped", name=entry.words[0]))
                    yield Track(check=track.check, is_reversed=track.is_reversed)
                else:
                    self._report(entry, say("conversion.weight-ignored", name=entry.words[0]))

    def _track(self, keyword: str, entry: Statement) -> Track | None:
        name = entry.words[0]
        if keyword == "track_interface":
            return _with_weight(Track(check=Check(name=name, interface=name)), entry, entry.words[1:])
        kind = "vrrp_script" if keyword == "track_script" else "vrrp_track_process"
        definition = self._definitions.get((kind, name))
        if definition is None:
            self._report(entry, say("conversion.undefined-check", name=name))
            return None
        options = {child.words[0]: child for child in self._select(definition.block, _DEFINITION_KEYWORDS[kind])}
        check = (
            self._script_check(definition, options) if kind == "vrrp_script" else _process_check(definition, options)
        )
        track = Track(check=check)
        if "weight" in options:
            track = _with_weight(track, options["weight"], options["weight"].words)
        return _with_weight(track, entry, entry.words[1:])

    def _script_check(self, definition: Statement, options: dict[str, Statement]) -> Check:
        if "script" not in options:
            raise _error_at(definition.line, say("conversion.no-value", keyword="script"))
        words, rest = self._command_words(options["script"])
        if rest:
            self._report(options["script"], say("conversion.unquoted", words=" ".join(rest)))
        user = ":".join((_argument(options["user"]), *options["user"].words[2:3])) if "user" in options else self._user
        interval_s = _count(options, "interval", 1)
        return Check(
            name=definition.words[1],
            command=Command(words=words, user=user),
            interval_s=interval_s,
            timeout_s=_count(options, "timeout", interval_s),
            rise=_count(options, "rise", 1),
            fall=_count(options, "fall", 1),
            is_secure=self._is_secure,
        )

    def _notifications(self, kind: str, name: str, children: Sequence[Statement]) -> Iterator[Notification]:
        commands = {}
        for child in children:
            if child.words[0] in NOTIFY_KEYWORDS and child.words[0] not in commands:
                if child.words[0] == "notify" and "\ufffd" in name:  # The script would get another name.
                    raise _error_at(child.line, say("conversion.bad-name"))
                words, rest = self._command_words(child)
                commands[child.words[0]] = Command(words=words, user=":".join(rest[:2]) or self._user)
                self._report(child, say("conversion.notify"))
        if commands:
            yield Notification(kind=kind, name=name, commands=commands, is_secure=self._is_secure)

    def _command_words(self, statement: Statement) -> tuple[tuple[str, ...], list[str]]:
        """Return the words of the command that follows a keyword, and the arguments after that command."""
        keyword, text = statement.words[0], statement.line.text
        try:
            line_words = shlex.split(text.rpartition("{")[2] if not text.startswith(keyword) else text)
            command, *rest = line_words[line_words.index(keyword) + 1 :]
            words = tuple(shlex.split(command))
        except ValueError:
            command, words, rest = "", (), []
        if not words or not all(word.isprintable() and "\ufffd" not in word for word in (*words, *rest)):
            raise _error_at(statement.line, say("conversion.bad-command"))
        if len(words) == 1 and command.startswith("</"):  # All versions let a shell open it, as in </dev/tcp/HOST/PORT.
            words = ("/bin/sh", "-c", f"<{shlex.quote(words[0][1:])}")
        elif any(operator in _QUOTED.sub("", command) for operator in _SHELL_OPERATORS):
            raise _error_at(statement.line, say("conversion.shell"))
        return words, [word for word in rest if word != "}"]


def _process_check(definition: Statement, options: dict[str, Statement]) -> Check:
    if "process" not in options:
        raise _error_at(definition.line, say("conversion.no-value", keyword="process"))
    if len(options["process"].words) > 2 or _count(options, "quorum", 1) != 1:
        raise _error_at(definition.line, say("conversion.complex-process"))
    return Check(name=definition.words[1], process=_argument(options["process"]))


def _with_weight(track: Track, statement: Statement, words: Sequence[str]) -> Track:
    """Apply the words `weight NUMBER [reverse|noreverse]`, if there are any."""
    if not words:
        return track
    number = words[1] if len(words) > 1 and words[0] == "weight" else ""
    digits = number[1:] if number.startswith(("-", "+")) else number
    is_valid = digits.isascii() and digits.isdecimal() and parse_digits(digits) <= 253
    if not is_valid or list(words[2:]) not in ([], ["reverse"], ["noreverse"], ["no_reverse"]):
        raise _error_at(statement.line, say("conversion.bad-weight"))
    weight = -parse_digits(digits) if number.startswith("-") else parse_digits(digits)
    return Track(
        check=track.check, weight=weight, is_reversed=words[2] == "reverse" if words[2:] else track.is_reversed
    )


def _count(options: dict[str, Statement], keyword: str, default: int) -> int:
    """Return the value of an option that is a whole number. As in keepalived, 0 selects the default."""
    if keyword not in options:
        return default
    value = _argument(options[keyword])
    if not (value.isascii() and value.isdecimal() and parse_digits(value) <= _SECONDS_MAX):
        problem = say("vrrp.out-of-range", name=keyword, value=value, least=1, most=_SECONDS_MAX)
        raise _error_at(options[keyword].line, problem)
    return parse_digits(value) or default


def _entries(children: Sequence[Statement], *block_keywords: str) -> list[Statement]:
    blocks = [child for child in children if child.words[0] in block_keywords]
    for child in blocks:
        if child.block is None:
            raise _error_at(child.line, say("conversion.no-block", keyword=child.words[0]))
    return [entry for child in blocks for entry in child.block or ()]


def _argument(statement: Statement) -> str:
    if len(statement.words) < 2 or not statement.words[1]:
        raise _error_at(statement.line, say("conversion.no-value", keyword=statement.words[0]))
    return statement.words[1]


def _ip_argument(statement: Statement) -> str:
    value = _argument(statement)
    try:
        return str(ip_address(value))
    except ValueError:
        raise _error_at(statement.line, say("vrrp.no-address", value=value)) from None


def _format_place(line: SourceLine) -> str:
    return f"{line.file}:{line.number}"


def _error_at(line: SourceLine, problem: Sentence) -> MigrationError:
    return import_error(_format_place(line), problem)
