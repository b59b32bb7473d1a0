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
from ..configuration import HIDDEN_DEFAULT, StagedCib
from ..language.kinds import CONTAINERS, RESOURCE_TAGS, Object, members
from ..language.lexer import LanguageError, split
from ..language.render import agent_name, obscure
from ..session import Session
from ..structure import delete, refers_to, require, suggestion
from . import Command, configure_load

# A command selects objects by id, glob pattern, `type:`, `tag:`, `related:` or `changed`, combined with `and` and `or`.


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that a command's arguments select, and how to show them."""

    objects: list[Object]
    missing: list[str]
    hide: tuple[str, ...]  # Patterns of attribute names whose values are obscured.
    xml: bool
    everything: bool  # True if no selector was given, so that all objects are selected.


def _select(staged: StagedCib, args: list[str], *, hide: tuple[str, ...] = HIDDEN_DEFAULT) -> Selection:
    """Return the objects that `args` select.

    An `obscure:PATTERN` argument adds to `hidden_patterns`. If the first of the other arguments is `xml`, the output is
    XML.
    """
    xml = False
    hide += tuple(word[8:] for word in args if word.startswith("obscure:"))
    terms = [word for word in args if not word.startswith("obscure:")]
    if terms and terms[0] == "xml":
        xml, terms = True, terms[1:]
    all_objects = staged.objects()
    if not terms:
        return Selection(objects=all_objects, missing=[], hide=hide, xml=xml, everything=True)
    selected: list[Object] | None = None
    missing: list[str] = []
    operator = "or"
    for term in terms:
        if term in ("and", "or"):
            operator = term
            continue
        matches = _match_term(staged, all_objects, term)
        if not matches and not _may_be_empty(term):
            missing.append(term)
        if selected is None:
            selected = matches
        elif operator == "and":
            selected = [obj for obj in selected if obj in matches]
        else:
            selected = selected + [obj for obj in matches if obj not in selected]
        operator = "or"
    ordered = [obj for obj in all_objects if obj in (selected or [])]
    return Selection(objects=ordered, missing=missing, hide=hide, xml=xml, everything=False)


def _may_be_empty(term: str) -> bool:
    return term == "changed" or term.partition(":")[0] in ("type", "tag", "related")


def _match_term(staged: StagedCib, all_objects: list[Object], term: str) -> list[Object]:
    """Return the objects that one selector matches."""
    prefix, colon, rest = term.partition(":")
    if term == "changed":
        changed = {(obj.keyword, obj.id) for obj in staged.changed_objects()}
        return [obj for obj in all_objects if (obj.keyword, obj.id) in changed]
    if colon and prefix == "type":
        return [obj for obj in all_objects if obj.keyword == rest]
    if colon and prefix == "tag":
        names = [
            reference.get("id")
            for tag in all_objects
            if tag.keyword == "tag" and tag.id == rest
            for reference in tag.element.iterchildren("obj_ref")
        ]
        return [obj for obj in all_objects if obj.id in names]
    if colon and prefix == "related":
        return _related_objects(all_objects, rest)
    exact = [obj for obj in all_objects if obj.id == term or (obj.keyword == "node" and obj.element.get("id") == term)]
    if exact:
        return exact
    return [obj for obj in all_objects if fnmatch.fnmatchcase(obj.id, term)] if any(c in term for c in "*?[") else []


def _related_objects(all_objects: list[Object], name: str) -> list[Object]:
    """Return the object `name`, its container, and the constraints and tags that refer to it.

    If `name` is an agent, return the resources that use it.
    """
    related = []
    for obj in all_objects:
        element = obj.element
        if obj.id == name and obj.keyword != "node":
            related.append(obj)
        elif element.tag in ("primitive", "template") and name in _agent_names(obj):
            related.append(obj)
        elif element.tag in RESOURCE_TAGS and any(m.get("id") == name for m in members(element)):
            related.append(obj)
        elif obj.kind.section == "constraints" and refers_to(element, name):
            related.append(obj)
        elif obj.keyword == "tag" and any(ref.get("id") == name for ref in element):
            related.append(obj)
    return related


def _agent_names(resource: Object) -> tuple[str, ...]:
    """Return the short and long names by which the agent of `resource` can be selected."""
    element = resource.element
    full = ":".join(p for p in (element.get("class"), element.get("provider"), element.get("type")) if p)
    return (element.get("type") or "", agent_name(element), full)


def _require_all(staged: StagedCib, selection: Selection) -> None:
    """Raise LanguageError for the first name that matches no object."""
    for name in selection.missing:
        raise LanguageError(f"there is no object {name}{suggestion(staged.configuration, name)}")


_ALWAYS_SHOWN = ("crm_config", "nodes", "resources", "constraints")
EDITOR_DEFAULT = "vi"


def _hidden_patterns(session: Session) -> tuple[str, ...]:
    """Return the patterns of names whose values are hidden: the option `core.obscure_pattern`, or passwords by default."""
    setting = session.options.settings.get("core.obscure_pattern")
    if setting is None:
        return HIDDEN_DEFAULT
    return tuple(part for part in setting.replace("|", " ").split() if part)


def resolve_ids(session: Session, names: list[str]) -> list[str]:
    """Expand names and glob patterns (`d*`) to object ids. Raises LanguageError if one of them matches nothing."""
    ids: list[str] = []
    for name in names:
        if not any(char in name for char in "*?["):
            require(session.staged.configuration, name)
            ids.append(name)
            continue
        selection = _select(session.staged, [name])
        _require_all(session.staged, selection)
        ids += [obj.id for obj in selection.objects]
    return ids


def _show(session: Session, args: list[str]) -> int:
    selection = _select(session.staged, args, hide=_hidden_patterns(session))
    if selection.xml:
        session.print_verbatim(_format_xml(session, selection))
        _require_all(session.staged, selection)
        return 0
    _require_all(session.staged, selection)
    text = session.staged.text(selection.objects, hide=selection.hide)
    if text:
        session.print_verbatim(text)
    return 0


def _format_xml(session: Session, selection: Selection) -> str:
    """Return the selection as a CIB document. A selected member is shown with its whole container."""
    root = etree.Element("cib")
    for name, value in session.staged.cib.root.attrib.items():
        root.set(name, value)
    source = session.staged.configuration
    if selection.everything:
        root.append(copy.deepcopy(source))
    else:
        root.append(_extract(source, selection.objects))
    obscure(root, session.staged.rendering(hide=selection.hide))
    return '<?xml version="1.0" ?>\n' + etree.tostring(root, pretty_print=True, encoding="unicode")


def _extract(source: etree._Element, selected: list[Object]) -> etree._Element:
    """Return a new `<configuration>` with a copy of each selected object, or of its outermost container."""
    configuration = etree.Element("configuration")
    for name in _ALWAYS_SHOWN:
        etree.SubElement(configuration, name)
    copied: list[etree._Element] = []
    for obj in selected:
        top = obj.element
        for ancestor in obj.element.iterancestors(*CONTAINERS):
            top = ancestor
        if top in copied:
            continue
        copied.append(top)
        if obj.keyword == "fencing_topology":
            configuration.append(copy.deepcopy(top))
            continue
        section = configuration.find(obj.kind.section)
        if section is None:
            section = etree.SubElement(configuration, obj.kind.section)
        section.append(copy.deepcopy(top))
    return configuration


def _save(session: Session, args: list[str]) -> int:
    if not args or args == ["xml"]:
        raise session.usage("save [xml] [ID ...] FILE")
    *selectors, name = args
    selection = _select(session.staged, selectors, hide=())
    _require_all(session.staged, selection)
    if selection.xml:
        text = _format_xml(session, selection)
    else:
        text = session.staged.text(selection.objects, hide=(), plain=True)
    if name == "-":
        session.print_verbatim(text)
        return 0
    path = session.call.path(name)
    if os.path.exists(path) and not session.confirm(f"{name} exists; overwrite it", default=True):
        return 1
    with open(path, "w", encoding="utf-8") as file:
        file.write(text.rstrip("\n") + "\n")
    return 0


def _format_for_editing(session: Session, selection: Selection, *, single_line: bool) -> str:
    from ..language.render import render

    if selection.xml:
        return _format_xml(session, selection)
    rendering = session.staged.rendering()
    return "".join(render(obj, rendering, single_line=single_line) + "\n" for obj in selection.objects)


def _apply_edited_text(session: Session, selection: Selection, text: str) -> None:
    """Stage the edited text, completely or not at all.

    In the configuration language, selected objects that the text no longer defines are deleted. XML replaces the
    configuration if everything was selected, and updates it otherwise.
    """
    staged = session.staged
    with staged.step():
        if selection.xml:
            configure_load.stage_xml(session, text, "replace" if selection.everything else "update")
            return
        lines = configure_load.ordered_lines(session, text)
        defined = configure_load.defined_objects(lines)
        removed_ids = [obj.id for obj in selection.objects if (obj.keyword, obj.id) not in defined]
        if removed_ids:
            for note in delete(staged.configuration, [name for name in removed_ids]):
                session.info(note)
            staged.cib.touch()
        configure_load.stage_lines(session, lines, whole=True)


def _filter(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage("filter PROGRAM [xml] [ID ...]")
    selection = _select(session.staged, args[1:], hide=())
    _require_all(session.staged, selection)
    before = _format_for_editing(session, selection, single_line=True)
    result = subprocess.run(
        args[0],
        shell=True,
        input=before,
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
    if result.stdout != before:
        _apply_edited_text(session, selection, result.stdout)
    return 0


def _edit(session: Session, args: list[str]) -> int:
    if session.ask is None or not session.call.interactive:
        return session.error("edit needs a terminal; use filter in scripts")
    selection = _select(session.staged, args, hide=())
    _require_all(session.staged, selection)
    text = before = (
        _format_for_editing(session, selection, single_line=False)
        if selection.xml
        else (session.staged.text(selection.objects, hide=(), plain=True) + "\n")
    )
    while True:
        text = _run_editor(session, text, ".xml" if selection.xml else ".crm")
        if text == before:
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
        result = subprocess.run([*split(editor), file.name], check=False)
        if result.returncode != 0:
            raise LanguageError(f"the editor {editor} exited with code {result.returncode}; nothing was changed")
        return session.read_text(file.name)
    finally:
        os.unlink(file.name)


COMMANDS = (
    Command(
        name="show",
        usage="[xml] [ID|PATTERN|type:KIND|tag:TAG|related:OBJECT|changed|obscure:PATTERN ...]",
        summary="Show the configuration, or some objects of it",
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
        summary="Send objects through a program",
        example="configure filter 'sed s/10s/20s/' vip",
        run=_filter,
    ),
)
