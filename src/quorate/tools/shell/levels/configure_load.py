"""The `configure load` command: load a file, in the configuration language or in XML, into the staged configuration.

The lines of a file may be in any order, because objects that others refer to are loaded first. A file is loaded
completely or not at all. There are three methods:

- `update` makes each object match its line. Nodes and options keep the values that the file does not mention.
- `replace` starts from a configuration that is empty except for the nodes.
- `push` removes the objects that are not in the file.
"""

from __future__ import annotations

import os
import re

import msgspec
from lxml import etree

from quorate.model.cib import Cib, CibError, parse_fragment
from quorate.model.cib.agent_state import find_state_changes, has_services, keep_agent_state
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words
from quorate.tools.shell.insertion import find_existing, insert, merge, objects_with_id, replace

from ...failure import CommandFailed, Exit
from .. import advice, completions, failover_time
from ..default_stickiness import keep_initial_stickiness, prefer_own_stickiness
from ..inheritance import CONSTRAINT_KEYWORDS, list_memberships, pass_to_leavers
from ..language.comments import storable_comments
from ..language.kinds import (
    CONTAINER_TAGS,
    KIND_BY_KEYWORD,
    RESOURCE_TAGS,
    ConfigObject,
    Element,
    ObjectKind,
    id_of,
    members,
    objects,
)
from ..language.lexer import LanguageError, check_line_count, logical_lines, normalize_typography, split_line
from ..language.parse import keyword_of, parse, parse_xml, parsed_object_kind
from ..language.resources import bare_id
from ..own_options import disown_unnamed_backup, keep_own_options
from ..session import Session, decode_text
from ..structure import MERGED_KEYWORDS, detach, did_you_mean, ensure_section, erase
from . import Command

LOAD_METHODS = ("replace", "update", "push")
URL_BYTES_MAX = 16 * 1024 * 1024
URL_TIMEOUT_SECONDS = 20
_WIDE_ENCODING_DECLARATION = lazy_pattern(
    r"^(\s*<\?xml[^>]*?)(?<!\s)\s++encoding=[\"']UTF-(?:16|32)\w*[\"']", re.IGNORECASE
)  # removed before parsing, because the text is no longer in that encoding
_LOAD_ORDER = {
    "node": 0, "property": 1, "rsc_defaults": 1, "op_defaults": 1, "rsc_template": 2, "primitive": 3, "group": 4, "clone": 5,
    "ms": 5, "promotable": 5, "bundle": 5, "tag": 7, "fencing_topology": 7, "location": 8, "colocation": 8, "order": 8,
    "rsc_ticket": 8, "role": 9, "user": 10, "acl_target": 10, "acl_group": 10, "alert": 11,
}  # fmt: skip


class LoadedLine(msgspec.Struct, frozen=True, kw_only=True):
    """One object definition from a file, with its line number and its comments."""

    number: int
    keyword: str
    tokens: list[str]
    comments: tuple[str, ...]


def read_source(session: Session, name: str) -> str:
    """Return the text of the file or URL `name`. Raises CommandFailed if it cannot be read or the download is too
    large.
    """
    if name.startswith(("http://", "https://", "ftp://", "file://")):
        import ssl  # Imported late, because importing it would noticeably slow down every command.
        from urllib.error import URLError
        from urllib.request import urlopen

        context = ssl.create_default_context()
        # Otherwise Python 3.13 rejects certificates made by plain openssl.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        try:
            with urlopen(name, timeout=URL_TIMEOUT_SECONDS, context=context) as response:  # The user chose this URL.
                data: bytes = response.read(URL_BYTES_MAX + 1)
        except (URLError, OSError, ValueError) as error:
            raise CommandFailed(Exit.NOINPUT, f"cannot read {name}: {error}") from None
        if len(data) > URL_BYTES_MAX:
            raise CommandFailed(Exit.DATAERR, f"{name} is larger than {URL_BYTES_MAX // 2**20} MiB")
        return decode_text(data, name)
    try:
        return session.read_text(os.path.expanduser(name))
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"cannot read {name}: {error.strerror or error}") from None


def lines_in_load_order(session: Session, text: str) -> list[LoadedLine]:
    """Split a file into object definitions, sorted so that objects come before those that refer to them.

    Raises LanguageError with the number of the faulty line.
    """
    check_line_count(text)
    text, note = normalize_typography(text)
    if note:
        session.note(note)
    lines: list[LoadedLine] = []
    first_line_numbers: dict[tuple[str, str], int] = {}
    for line in logical_lines(text):
        try:
            tokens = ["xml", line.text[4:]] if line.text.startswith("xml ") else split_line(line.text)
            keyword = keyword_of(tokens[0]) if tokens else None
            if keyword is None:
                keywords = [*_LOAD_ORDER, "xml"]
                raise LanguageError(
                    f"{tokens[0] if tokens else ''!r} does not begin a configuration object"
                    + did_you_mean(tokens[0] if tokens else "", keywords)
                )
        except LanguageError as error:
            raise LanguageError(f"line {line.number}: {error}") from None
        if keyword == "xml":
            element = _parse_xml_line(line.number, " ".join(tokens[1:]))
            keyword = parsed_object_kind([keyword], element).keyword
        name = bare_id(tokens[1]) if len(tokens) > 1 else ""
        key = ("resource" if keyword in ("primitive", "group", "clone", "ms", "bundle") else keyword, name)
        if key in first_line_numbers and keyword not in (
            "node",
            "property",
            "rsc_defaults",
            "op_defaults",
            "fencing_topology",
        ):
            raise LanguageError(f"line {line.number}: {name} is defined in line {first_line_numbers[key]} already")
        first_line_numbers.setdefault(key, line.number)
        lines.append(LoadedLine(number=line.number, keyword=keyword, tokens=tokens, comments=line.comments))
    return sorted(lines, key=lambda loaded_line: _LOAD_ORDER.get(loaded_line.keyword, 6))


def _parse_xml_line(number: int, text: str) -> Element:
    try:
        return parse_xml(text)
    except LanguageError as error:
        raise LanguageError(f"line {number}: {error}") from None


def defined_object_keys(lines: list[LoadedLine]) -> set[tuple[str, str]]:
    """Return the (keyword, id) of each object that the lines define, in the form that staged objects use."""
    keys: set[tuple[str, str]] = set()
    for line in lines:
        arguments = line.tokens[1:]
        keyword = "clone" if line.keyword == "promotable" else line.keyword
        if keyword == "fencing_topology":
            keys.add((keyword, "fencing_topology"))
        elif line.tokens[0] == "xml":
            keys.add((keyword, id_of(parse_xml(" ".join(line.tokens[1:])))))
        elif keyword == "node":
            name = (
                arguments[1]
                if len(arguments) > 1 and (arguments[0].endswith(":") or arguments[0].startswith("$id="))
                else (arguments or [""])[0]
            )
            keys.add((keyword, name.partition(":")[0]))
        elif keyword in ("property", "rsc_defaults", "op_defaults"):
            default_set_ids = {
                "property": "cib-bootstrap-options",
                "rsc_defaults": "rsc-options",
                "op_defaults": "op-options",
            }
            first_argument = arguments[0] if arguments else ""
            set_id = (
                first_argument[4:]
                if first_argument.startswith("$id=")
                else first_argument[:-1]
                if first_argument.endswith(":")
                else default_set_ids[keyword]
            )
            keys.add((keyword, set_id))
        else:
            keys.add((keyword, bare_id((arguments or [""])[0]).removesuffix(":")))
    return keys


def _stage_line(session: Session, line: LoadedLine, *, never_merge: bool) -> tuple[ConfigObject, list[str]]:
    comments = storable_comments(line.comments, lambda text: session.warn_stderr(f"line {line.number}: {text}"))
    return session.staged.create_or_replace(line.tokens, comments, line=line.number, never_merge=never_merge)


def stage_lines(session: Session, lines: list[LoadedLine], *, never_merge: bool) -> None:
    """Stage the object of each line, and print any advice with its line number.

    With `never_merge`, nodes and option sets are replaced by their line instead of being merged with it.
    """
    staged = session.staged
    for line in lines:
        for text in advice.deprecation_notes(line.tokens):
            session.note(f"line {line.number}: {text}")
        try:
            obj, notes = _stage_line(session, line, never_merge=never_merge)
            _check_constraint_resources(session, line.keyword, obj.element)
        except LanguageError as error:
            raise LanguageError(f"line {line.number}: {error}") from None
        for note in notes:
            session.info(note)
        for text in staged.agent_registry.deprecation_notes:
            session.note(f"line {line.number}: {text}")
        staged.agent_registry.deprecation_notes.clear()
        for text in advice.risk_notes(obj, line.tokens):
            session.note(f"line {line.number}: {text}")


def stage_definitions(session: Session, lines: list[LoadedLine], *, never_merge: bool) -> None:
    """Stage the lines. A member that they take out of its group keeps the constraints that they do not define."""
    staged = session.staged
    old_memberships = list_memberships(staged.configuration)
    stage_lines(session, lines, never_merge=never_merge)
    if not old_memberships:
        return
    restated_ids = {id for keyword, id in defined_object_keys(lines) if keyword in CONSTRAINT_KEYWORDS}
    for note in pass_to_leavers(staged.configuration, old_memberships, restated_ids):
        session.info(note)
        staged.cib.invalidate_caches()


def _check_constraint_resources(session: Session, keyword: str, element: Element) -> None:
    """Check that the resources of a file's constraint exist."""
    if keyword not in ("location", "colocation", "order", "rsc_ticket"):
        return
    names = [element.get(attribute) for attribute in ("rsc", "with-rsc", "first", "then")]
    names += [reference.get("id") for reference in element.iter("resource_ref")]
    for name in names:
        if name is not None and not objects_with_id(session.staged.cib, name):
            resource_ids = [obj.id for obj in session.staged.objects() if obj.element.tag in RESOURCE_TAGS]
            raise LanguageError(f"{element.get('id')}: there is no resource {name}{did_you_mean(name, resource_ids)}")


def stage_xml(session: Session, text: str, method: str) -> set[str]:
    """Stage all objects of a <cib> or <configuration>, and return the names of the cluster options that it sets."""
    try:
        root = parse_fragment(_WIDE_ENCODING_DECLARATION.sub(r"\1", text).encode(errors="surrogateescape"))
    except CibError as error:
        raise LanguageError(str(error)) from None
    configuration = root if root.tag == "configuration" else root.find("configuration")
    if configuration is None:
        raise LanguageError("the XML has no <configuration>", remedy="give a whole document, as `save xml` writes it")
    cib = session.staged.cib
    if method == "replace":
        erase(cib.configuration)
    elif method == "push":
        _remove_objects_except(
            cib.configuration,
            {(kind.keyword, id_of(object_element)) for object_element, kind in _top_level_objects(configuration)},
        )
    cib.invalidate_caches()
    for element, kind in _top_level_objects(configuration):
        _stage_element(cib, element, kind.keyword)
    return {pair.get("name", "") for pair in configuration.iterfind("crm_config/cluster_property_set/nvpair")}


def _top_level_objects(configuration: Element) -> list[tuple[Element, ObjectKind]]:
    """Return the objects of `configuration` that are not inside a group, clone or other container."""
    top_level: list[tuple[Element, ObjectKind]] = []
    for obj in objects(configuration):
        parent = obj.element.getparent()
        if parent is not None and parent.tag not in CONTAINER_TAGS:
            top_level.append((obj.element, obj.kind))
    return top_level


def _stage_element(cib: Cib, element: Element, keyword: str) -> None:
    """Insert a copy of `element` into the CIB. An existing object of that kind and id is merged with it or replaced."""
    kind = KIND_BY_KEYWORD[keyword]
    for member_element in element.iter(*RESOURCE_TAGS):  # Remove each new member from its previous position.
        for previous_object in (
            objects_with_id(cib, member_element.get("id") or "")[:1] if member_element is not element else ()
        ):
            cib.unindex_subtree(previous_object.element)
            detach(previous_object.element)
    existing = find_existing(cib, kind, element)
    element_copy = etree.fromstring(etree.tostring(element, with_tail=False))
    if existing is None or existing.kind != kind:
        insert(cib, kind, element_copy)
    elif keyword in MERGED_KEYWORDS:
        merge(cib, existing.element, element_copy)
    else:
        new_member_ids = {m.get("id") for m in members(element_copy)}
        if existing.element.tag in CONTAINER_TAGS:
            for member in members(existing.element):
                if member.get("id") in new_member_ids:
                    cib.unindex_subtree(member)
                    existing.element.remove(member)
        replace(cib, existing, element_copy, kind)


def _remove_objects_except(configuration: Element, kept_keys: set[tuple[str, str]]) -> None:
    """Remove every object, except nodes, whose (keyword, id) is not in `kept_keys`.

    Members of a removed container become top-level resources if they are in `kept_keys`.
    """
    for obj in list(objects(configuration)):
        if (obj.keyword, obj.id) in kept_keys or obj.keyword == "node":
            continue
        parent = obj.element.getparent()
        if parent is None:
            continue
        if obj.element.tag in CONTAINER_TAGS:
            resources_section = ensure_section(configuration, "resources")
            for member in members(obj.element):
                resources_section.append(member)
        parent.remove(obj.element)


def load(session: Session, method: str, text: str, *, xml: bool) -> None:
    """Load `text` into the staged configuration, completely or not at all."""
    # every new cluster starts with `failover-time=auto`, so a file that omits the option may not mean to remove it
    was_auto = failover_time.has_auto_failover_time(session.staged.cib)
    with session.staged.transaction(), keep_own_options(session):
        file_options = stage_xml(session, text, method) if xml else _stage_text(session, text, method)
        disown_unnamed_backup(session, file_options)
        if was_auto:
            failover_time.reconcile_after_load(session, file_options, is_update=method == "update")
        prefer_own_stickiness(session.staged.original, session.staged.cib)
        if not failover_time.is_saved_file(file_options):
            keep_initial_stickiness(session.staged.original, session.staged.cib)
        _protect_agent_state(session)


def _protect_agent_state(session: Session) -> None:
    """Keep a saved file from setting back the state of agents, unless it is forced or the cluster has no services."""
    current, staged = session.staged.original.configuration, session.staged.configuration
    if not (changes := find_state_changes(current, staged)):
        return
    for change in changes:
        session.note(in_words(change.description))
    if not session.options.force and has_services(current):
        keep_agent_state(current, staged)
        session.note("the state of the agents stays as it is; `crm -F configure load` takes it from the file")


def _stage_text(session: Session, text: str, method: str) -> set[str]:
    """Stage a file of the configuration language, and return the names of the cluster options that it sets."""
    staged, lines = session.staged, lines_in_load_order(session, text)
    if method == "replace":
        erase(staged.configuration)
        staged.cib.invalidate_caches()
    elif method == "push":
        _remove_objects_except(staged.configuration, defined_object_keys(lines))
        staged.cib.invalidate_caches()
    stage_definitions(session, lines, never_merge=False)
    if method != "update":
        _replace_nodes(session, lines)
    property_sets = (parse(line.tokens, staged.parse_context()) for line in lines if line.keyword == "property")
    return {pair.get("name", "") for element in property_sets for pair in element.iter("nvpair")}


def _replace_nodes(session: Session, lines: list[LoadedLine]) -> None:
    """Stage the node lines again without merging. After `replace` or `push`, a node keeps only the values that its line
    gives.
    """
    for line in lines:
        if line.keyword == "node" and line.tokens[0] != "xml":
            _stage_line(session, line, never_merge=True)


def _load(session: Session, args: list[str]) -> int:
    xml = bool(args) and args[0] == "xml"
    rest = args[1:] if xml else args
    if len(rest) != 2:
        raise session.usage_error("load [xml] replace|update|push FILE|URL|-")
    method, name = rest
    if method not in LOAD_METHODS:
        raise LanguageError(f"{method!r} is not a load method", remedy=f"one of {', '.join(LOAD_METHODS)}")
    text = read_source(session, name)
    if not xml and text.lstrip().startswith("<"):
        raise LanguageError(f"{name} holds XML", remedy=f"load xml {method} {name}")
    load(session, method, text, xml=xml)
    return 0


COMMANDS = (
    Command(
        name="load",
        usage="[xml] replace|update|push FILE|URL|-",
        summary="Load a configuration from a file",
        example="configure load update web.crm",
        run=_load,
        complete=completions.first_argument_only(completions.fixed_choices("xml", *LOAD_METHODS)),
    ),
)
