"""Interprets one node's keepalived.conf as keepalived 2 does, from top to bottom.

Every statement is converted, refused, reported as a difference, or known to have no effect (`keywords`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.migration.core import MigrationError, import_error
from quorate.model.files.keepalived import INSTANCES_MAX, LINE_CHARACTERS_MAX, SourceLine, Statement, StatementTree
from quorate.model.sentences import say

from .addresses import SOURCE_KEYWORDS, node_addresses
from .braces import blame_brace, find_brace_mistake
from .checks import DEFINITIONS, Definitions
from .defaults import Defaults
from .grammar import nest_statements
from .instances import interpret_instance, notifications_of
from .roles import NodeConfiguration, Role
from .statements import Remarks, error_at
from .sync_groups import SyncGroup, join_members

_TOLERATED_PROBLEMS = ("vrrp.unseen", "vrrp.lone-quote")


def interpret_node(tree: StatementTree, file: str, node: str, *peers: str) -> NodeConfiguration:
    """Return what the file means on `node`. Raises MigrationError."""
    remarks = Remarks()
    _check_text(tree, remarks)
    mistake = find_brace_mistake(tree.pieces)
    try:
        configuration = _interpret_pieces(tree, file, node, peers, remarks)
    except MigrationError as error:
        # An invisible character or a brace is named first, because the error may only follow from it.
        if unseen := next((problem for problem in tree.problems if problem.message.code == "vrrp.unseen"), None):
            problem = say("conversion.brace-first", mistake=unseen.message, error=error.localized_message)
            raise error_at(SourceLine(unseen.file, unseen.line), problem) from None
        if mistake is None:
            raise
        raise blame_brace(mistake, error) from None
    return msgspec.structs.replace(configuration, brace_mistake=mistake)


def _interpret_pieces(
    tree: StatementTree, file: str, node: str, peers: Sequence[str], remarks: Remarks
) -> NodeConfiguration:
    for name, line in tree.conditions:
        if name not in (node, *peers):
            raise error_at(line, say("conversion.other-host", name=name, node=node, peer=", ".join(peers)))
    statements = list(_without_repetitions(nest_statements(tree.pieces, remarks), remarks))
    instances = [statement for statement in statements if statement.words[0] == "vrrp_instance"]
    if not instances:
        for piece in tree.pieces:
            if piece.words[0] == "vrrp_instance":
                raise error_at(piece.line, say("conversion.hidden-instance"))
        raise import_error(file, say("conversion.no-instance"))
    if len(instances) > INSTANCES_MAX:
        raise error_at(instances[INSTANCES_MAX].line, say("vrrp.many-instances", most=INSTANCES_MAX))
    roles = _interpret_roles(statements, remarks)
    own_addresses, peer_addresses = (
        dict.fromkeys(ip for instance in instances for ip in node_addresses(instance, keywords, remarks))
        for keywords in (SOURCE_KEYWORDS, ("unicast_peer",))
    )
    return NodeConfiguration(
        node=node,
        roles=tuple(roles),
        statements=tuple(statements),
        own_addresses=tuple(own_addresses),
        peer_addresses=tuple(ip for ip in peer_addresses if ip not in own_addresses),  # Many files list all nodes.
        differences=tuple(remarks.differences.values()),
    )


def _check_text(tree: StatementTree, remarks: Remarks) -> None:
    """Check that the file was read completely, and that its words can be stored in the CIB and shown on a terminal."""
    if tree.placeholder is not None:
        raise error_at(tree.placeholder, say("conversion.template"))
    pieces_by_line = {(piece.line.file, piece.line.number): piece for piece in reversed(tree.pieces)}
    for problem in tree.problems:
        if problem.message.code not in _TOLERATED_PROBLEMS:
            raise error_at(SourceLine(problem.file, problem.line), problem.message)
        if piece := pieces_by_line.get((problem.file, problem.line)):
            remarks.add(piece, problem.message)
    for piece in tree.pieces:
        if len(piece.line.text) > LINE_CHARACTERS_MAX:
            raise error_at(piece.line, say("conversion.long-line", most=LINE_CHARACTERS_MAX))
        if not piece.text.translate({ord(space): " " for space in "\t\u00a0\u3000"}).isprintable():
            raise error_at(piece.line, say("conversion.bad-text"))


def _without_repetitions(statements: Sequence[Statement], remarks: Remarks) -> Iterator[Statement]:
    """Skip the instances and sync groups that do not have exactly one name of their own."""
    seen: set[tuple[str, ...]] = set()
    for statement in statements:
        words = tuple(statement.words)
        if words[0] in ("vrrp_instance", "vrrp_sync_group") and (len(words) != 2 or words in seen):
            remarks.add_ignored(statement, words)
        else:
            seen.add(words)
            yield statement


def _interpret_roles(statements: Sequence[Statement], remarks: Remarks) -> list[Role]:
    defaults = Defaults(statements)
    definitions = Definitions(defaults, remarks)
    free_roles: dict[str, Role] = {}
    groups = []
    for statement in statements:
        keyword = statement.words[0]
        if keyword in DEFINITIONS:
            definitions.define(statement)
        elif keyword == "vrrp_instance":
            free_roles[statement.words[1]] = interpret_instance(statement, defaults, definitions, remarks)
        elif keyword == "vrrp_sync_group":
            notifications = notifications_of("GROUP", statement, defaults, remarks)
            groups.append(SyncGroup(statement, definitions.tracks_of(statement), notifications))
    group_roles = [role for group in groups if (role := join_members(group, free_roles, remarks)) is not None]
    return [*group_roles, *free_roles.values()]
