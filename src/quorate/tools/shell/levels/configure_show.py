"""The `configure` commands `show`, `save`, `edit` and `filter`.

They render the staged (not yet committed) configuration as text. `edit` and `filter` also load the changed text back.
"""

from __future__ import annotations

import copy
import fnmatch
import os
import subprocess
import tempfile

import msgspec
from lxml import etree

from .. import completions
from ..configuration import StagedCib
from ..inheritance import CONSTRAINT_KEYWORDS
from ..language.kinds import CONTAINER_TAGS, RESOURCE_TAGS, ConfigObject, members
from ..language.lexer import LanguageError, split_line
from ..language.render import agent_name, mask_secrets
from ..obscured import DEFAULT_HIDDEN_PATTERNS
from ..session import Session
from ..structure import delete, format_suggestion, refers_to, require_object
from . import Command, configure_load

# A command selects objects by id, glob pattern, `type:`, `tag:`, `related:` or `changed`, combined with `and` and `or`.


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that a command's arguments select, and how to show them."""

    objects: list[ConfigObject]
    unmatched_names: list[str]
    hidden_patterns: tuple[str, ...]  # Patterns of attribute names whose values are obscured.
    is_xml: bool
    selects_all: bool  # True if no selector was given, so that all objects are selected.


def _select(
    staged: StagedCib, args: list[str], *, hidden_patterns: tuple[str, ...] = DEFAULT_HIDDEN_PATTERNS
) -> Selection:
    """Return the objects that `args` select.

    An `obscure:PATTERN` argument adds to `hidden_patterns`. If the first of the other arguments is `xml`, the output is
    XML.
    """
    is_xml = False
    hidden_patterns += tuple(arg[8:] for arg in args if arg.startswith("obscure:"))
    terms = [arg for arg in args if not arg.startswith("obscure:")]
    if terms and terms[0] == "xml":
        is_xml, terms = True, terms[1:]
    all_objects = staged.objects()
    if not terms:
        return Selection(
            objects=all_objects, unmatched_names=[], hidden_patterns=hidden_patterns, is_xml=is_xml, selects_all=True
        )
    selected_objects: list[ConfigObject] | None = None
    unmatched_names: list[str] = []
    operator = "or"
    for term in terms:
        if term in ("and", "or"):
            operator = term
            continue
        matches = _match_term(staged, all_objects, term)
        if not matches and not _may_be_empty(term):
            unmatched_names.append(term)
        if selected_objects is None:
            selected_objects = matches
        elif operator == "and":
            selected_objects = [obj for obj in selected_objects if obj in matches]
        else:
            selected_objects = selected_objects + [obj for obj in matches if obj not in selected_objects]
        operator = "or"
    ordered_objects = [obj for obj in all_objects if obj in (selected_objects or [])]
    return Selection(
        objects=ordered_objects,
        unmatched_names=unmatched_names,
        hidden_patterns=hidden_patterns,
        is_xml=is_xml,
        selects_all=False,
    )


def _may_be_empty(term: str) -> bool:
    """Return whether a selector may match nothing without that being an error."""
    return term == "changed" or term.partition(":")[0] in ("type", "tag", "related")


def _match_term(staged: StagedCib, all_objects: list[ConfigObject], term: str) -> list[ConfigObject]:
    """Return the objects that one selector matches."""
    prefix, colon, argument = term.partition(":")
    if term == "changed":
        changed_keys = {(obj.keyword, obj.id) for obj in staged.changed_objects()}
        return [obj for obj in all_objects if (obj.keyword, obj.id) in changed_keys]
    if colon and prefix == "type":
        return [obj for obj in all_objects if obj.keyword == argument]
    if colon and prefix == "tag":
        names = [
            reference.get("id")
            for tag in all_objects
            if tag.keyword == "tag" and tag.id == argument
            for reference in tag.element.iterchildren("obj_ref")
        ]
        return [obj for obj in all_objects if obj.id in names]
    if colon and prefix == "related":
        return _related_objects(all_objects, argument)
    exact_matches = [
        obj for obj in all_objects if obj.id == term or (obj.keyword == "node" and obj.element.get("id") == term)
    ]
    if exact_matches:
        return exact_matches
    return [obj for obj in all_objects if fnmatch.fnmatchcase(obj.id, term)] if any(c in term for c in "*?[") else []


def _related_objects(all_objects: list[ConfigObject], name: str) -> list[ConfigObject]:
    """Return the object `name`, its container, and the constraints and tags that refer to it.

    If `name` is an agent, return the resources that use it.
    """
    related_objects = []
    for obj in all_objects:
        element = obj.element
        if obj.id == name and obj.keyword != "node":
            related_objects.append(obj)
        elif element.tag in ("primitive", "template") and name in _agent_names(obj):
            related_objects.append(obj)
        elif element.tag in RESOURCE_TAGS and any(m.get("id") == name for m in members(element)):
            related_objects.append(obj)
        elif obj.kind.section == "constraints" and refers_to(element, name):
            related_objects.append(obj)
        elif obj.keyword == "tag" and any(ref.get("id") == name for ref in element):
            related_objects.append(obj)
    return related_objects


def _agent_names(resource: ConfigObject) -> tuple[str, ...]:
    """Return the short and long names by which the agent of `resource` can be selected."""
    element = resource.element
    full_name = ":".join(part for part in (element.get("class"), element.get("provider"), element.get("type")) if part)
    return (element.get("type") or "", agent_name(element), full_name)


def _require_all_matched(staged: StagedCib, selection: Selection) -> None:
    """Raise LanguageError for the first name that matches no object."""
    for name in selection.unmatched_names:
        raise LanguageError(f"there is no object {name}{format_suggestion(staged.configuration, name)}")


_ALWAYS_SHOWN_SECTIONS = ("crm_config", "nodes", "resources", "constraints")
EDITOR_DEFAULT = "vi"


def _hidden_patterns(session: Session) -> tuple[str, ...]:
    """Return the patterns of names whose values are hidden: the option `core.obscure_pattern`, or passwords by default."""
    setting = session.options.settings.get("core.obscure_pattern")
    if setting is None:
        return DEFAULT_HIDDEN_PATTERNS
    return tuple(part for part in setting.replace("|", " ").split() if part)


def resolve_ids(session: Session, names: list[str]) -> list[str]:
    """Expand names and glob patterns (`d*`) to object ids. Raises LanguageError if one of them matches nothing."""
    ids: list[str] = []
    for name in names:
        if not any(char in name for char in "*?["):
            require_object(session.staged.configuration, name)
            ids.append(name)
            continue
        selection = _select(session.staged, [name])
        _require_all_matched(session.staged, selection)
        ids += [obj.id for obj in selection.objects]
    return ids


def _show(session: Session, args: list[str]) -> int:
    selection = _select(session.staged, args, hidden_patterns=_hidden_patterns(session))
    if selection.is_xml:
        session.print_verbatim(_format_xml(session, selection))
        _require_all_matched(session.staged, selection)
        return 0
    _require_all_matched(session.staged, selection)
    text = session.staged.format_objects(selection.objects, hidden_patterns=selection.hidden_patterns)
    if text:
        session.print_verbatim(text)
    return 0


def _format_xml(session: Session, selection: Selection) -> str:
    """Return the selection as a CIB document. A selected member is shown with its whole container."""
    root = etree.Element("cib")
    for name, value in session.staged.cib.root.attrib.items():
        root.set(name, value)
    source = session.staged.configuration
    if selection.selects_all:
        root.append(copy.deepcopy(source))
    else:
        root.append(_copy_selected(source, selection.objects))
    mask_secrets(root, session.staged.render_options(hidden_patterns=selection.hidden_patterns))
    return '<?xml version="1.0" ?>\n' + etree.tostring(root, pretty_print=True, encoding="unicode")


def _copy_selected(source: etree._Element, selected_objects: list[ConfigObject]) -> etree._Element:
    """Return a new `<configuration>` with a copy of each selected object, or of its outermost container."""
    configuration = etree.Element("configuration")
    for name in _ALWAYS_SHOWN_SECTIONS:
        etree.SubElement(configuration, name)
    copied_elements: list[etree._Element] = []
    for obj in selected_objects:
        outermost = obj.element
        for ancestor in obj.element.iterancestors(*CONTAINER_TAGS):
            outermost = ancestor
        if outermost in copied_elements:
            continue
        copied_elements.append(outermost)
        if obj.keyword == "fencing_topology":
            configuration.append(copy.deepcopy(outermost))
            continue
        section = configuration.find(obj.kind.section)
        if section is None:
            section = etree.SubElement(configuration, obj.kind.section)
        section.append(copy.deepcopy(outermost))
    return configuration


def _save(session: Session, args: list[str]) -> int:
    if not args or args == ["xml"]:
        raise session.usage_error("save [xml] [ID ...] FILE")
    *selectors, name = args
    selection = _select(session.staged, selectors, hidden_patterns=())
    _require_all_matched(session.staged, selection)
    if selection.is_xml:
        text = _format_xml(session, selection)
    else:
        text = session.staged.format_objects(selection.objects, hidden_patterns=(), plain=True)
    if name == "-":
        session.print_verbatim(text)
        return 0
    path = session.call.resolve_path(name)
    if os.path.exists(path) and not session.confirm(f"{name} exists; overwrite it", default=True):
        return 1
    with open(path, "w", encoding="utf-8") as file:
        file.write(text.rstrip("\n") + "\n")
    return 0


def _format_for_editing(session: Session, selection: Selection, *, single_line: bool) -> str:
    from ..language.render import render

    if selection.is_xml:
        return _format_xml(session, selection)
    render_options = session.staged.render_options()
    return "".join(render(obj, render_options, single_line=single_line) + "\n" for obj in selection.objects)


def _apply_edited_text(session: Session, selection: Selection, text: str) -> None:
    """Stage the edited text, completely or not at all.

    In the configuration language, selected objects that the text no longer defines are deleted. XML replaces the
    configuration if everything was selected, and updates it otherwise.
    """
    staged = session.staged
    with staged.transaction():
        if selection.is_xml:
            configure_load.stage_xml(session, text, "replace" if selection.selects_all else "update")
            return
        lines = configure_load.lines_in_load_order(session, text)
        defined_keys = configure_load.defined_object_keys(lines)
        removed_ids = [obj.id for obj in selection.objects if (obj.keyword, obj.id) not in defined_keys]
        if removed_ids:
            restated_ids = [id for keyword, id in defined_keys if keyword in CONSTRAINT_KEYWORDS]
            for note in delete(staged.configuration, removed_ids, restated_ids=restated_ids):
                session.info(note)
            staged.cib.invalidate_caches()
        configure_load.stage_definitions(session, lines, never_merge=True)


def _filter(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("filter PROGRAM [xml] [ID ...]")
    selection = _select(session.staged, args[1:], hidden_patterns=())
    _require_all_matched(session.staged, selection)
    original_text = _format_for_editing(session, selection, single_line=True)
    result = subprocess.run(
        args[0],
        shell=True,
        input=original_text,
        capture_output=True,
        text=True,
        errors="strict",
        cwd=session.call.cwd,
        check=False,
        env={**os.environ, **session.call.environ},
    )
    if result.stderr:
        session.call.err.write(result.stderr)
    if result.returncode != 0:
        if not result.stderr:
            session.error(f"filter: {args[0]} exited with code {result.returncode}; nothing was changed")
        return 1
    if result.stdout != original_text:
        _apply_edited_text(session, selection, result.stdout)
    return 0


def _edit(session: Session, args: list[str]) -> int:
    if session.ask is None or not session.call.interactive:
        return session.error("edit needs a terminal; use filter in scripts")
    selection = _select(session.staged, args, hidden_patterns=())
    _require_all_matched(session.staged, selection)
    text = original_text = (
        _format_for_editing(session, selection, single_line=False)
        if selection.is_xml
        else (session.staged.format_objects(selection.objects, hidden_patterns=(), plain=True) + "\n")
    )
    while True:
        text = _run_editor(session, text, ".xml" if selection.is_xml else ".crm")
        if text == original_text:
            return 0
        try:
            _apply_edited_text(session, selection, text)
        except LanguageError as error:
            session.error(str(error))
            if not session.confirm("edit again", default=True):
                return session.error("nothing was changed")
            continue
        return 0


def _run_editor(session: Session, text: str, suffix: str) -> str:
    environ = session.call.environ
    editor = (
        session.options.settings.get("core.editor") or environ.get("VISUAL") or environ.get("EDITOR") or EDITOR_DEFAULT
    )
    with tempfile.NamedTemporaryFile("w", suffix=suffix, prefix="crm-", delete=False, encoding="utf-8") as file:
        file.write(text)
    try:
        result = subprocess.run([*split_line(editor), file.name], check=False)
        if result.returncode != 0:
            raise LanguageError(f"the editor {editor} exited with code {result.returncode}; nothing was changed")
        return session.read_text(file.name)
    finally:
        os.unlink(file.name)


COMMANDS = (
    Command(
        name="show",
        usage="[xml] [ID|PATTERN|type:KIND|tag:TAG|related:OBJECT|changed|obscure:PATTERN ...]",
        summary="Show the configuration or selected objects",
        example="configure show type:primitive",
        run=_show,
        complete=completions.show_filters,
    ),
    Command(
        name="save",
        usage="[xml] [ID ...] FILE|-",
        summary="Write the configuration to a file",
        example="configure save /root/cluster.crm",
        run=_save,
        complete=completions.show_filters,
    ),
    Command(
        name="edit",
        usage="[xml] [ID ...|changed]",
        summary="Change objects in an editor",
        example="configure edit vip",
        run=_edit,
        complete=completions.show_filters,
    ),
    Command(
        name="filter",
        usage="PROGRAM [xml] [ID ...|changed]",
        summary="Edit objects by piping them through a program",
        example="configure filter 'sed s/10s/20s/' vip",
        run=_filter,
    ),
)
