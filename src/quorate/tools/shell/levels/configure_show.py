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
    missing: list[str]  # Names that match no object.
    hide: tuple[str, ...]  # Patterns of attribute names whose values are obscured.
    xml: bool
    everything: bool  # True if no selector was given, so that all objects are selected.


def _select(staged: StagedCib, words: list[str], *, hide: tuple[str, ...] = HIDDEN_DEFAULT) -> Selection:
    """Return the objects that `args` select.

    An `obscure:PATTERN` argument adds to the patterns in `hide`. If the first of the other arguments is `xml`, the
    output is XML.
    """
    xml = False
    hide += tuple(word[8:] for word in words if word.startswith("obscure:"))
    terms = [word for word in words if not word.startswith("obscure:")]
    if terms and terms[0] == "xml":
        xml, terms = True, terms[1:]
    everything = staged.objects()
    if not terms:
        return Selection(objects=everything, missing=[], hide=hide, xml=xml, everything=True)
    chosen: list[Object] | None = None
    missing: list[str] = []
    joined = "or"
    for term in terms:
        if term in ("and", "or"):
            joined = term
            continue
        found = _term(staged, everything, term)
        if not found and not _may_be_empty(term):
            missing.append(term)
        if chosen is None:
            chosen = found
        elif joined == "and":
            chosen = [each for each in chosen if each in found]
        else:
            chosen = chosen + [each for each in found if each not in chosen]
        joined = "or"
    ordered = [each for each in everything if each in (chosen or [])]
    return Selection(objects=ordered, missing=missing, hide=hide, xml=xml, everything=False)


def _may_be_empty(term: str) -> bool:
    return term == "changed" or term.partition(":")[0] in ("type", "tag", "related")


def _term(staged: StagedCib, everything: list[Object], term: str) -> list[Object]:
    """Return the objects that one selector matches."""
    word, colon, rest = term.partition(":")
    if term == "changed":
        changed = {(each.keyword, each.id) for each in staged.changed_objects()}
        return [each for each in everything if (each.keyword, each.id) in changed]
    if colon and word == "type":
        return [each for each in everything if each.keyword == rest]
    if colon and word == "tag":
        names = [
            reference.get("id")
            for tag in everything
            if tag.keyword == "tag" and tag.id == rest
            for reference in tag.element.iterchildren("obj_ref")
        ]
        return [each for each in everything if each.id in names]
    if colon and word == "related":
        return _related(everything, rest)
    exact = [
        each for each in everything if each.id == term or (each.keyword == "node" and each.element.get("id") == term)
    ]
    if exact:
        return exact
    return [each for each in everything if fnmatch.fnmatchcase(each.id, term)] if any(c in term for c in "*?[") else []


def _related(everything: list[Object], name: str) -> list[Object]:
    """Return the object `name`, its container, and the constraints and tags that refer to it.

    If `name` is an agent, return the resources that use it.
    """
    found = []
    for each in everything:
        element = each.element
        if each.id == name and each.keyword != "node":
            found.append(each)
        elif element.tag in ("primitive", "template") and name in _agent_names(each):
            found.append(each)
        elif element.tag in RESOURCE_TAGS and any(m.get("id") == name for m in members(element)):
            found.append(each)
        elif each.kind.section == "constraints" and refers_to(element, name):
            found.append(each)
        elif each.keyword == "tag" and any(ref.get("id") == name for ref in element):
            found.append(each)
    return found


def _agent_names(found: Object) -> tuple[str, ...]:
    """Return the short and long names by which the agent of `resource` can be selected."""
    element = found.element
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


def chosen_ids(session: Session, names: list[str]) -> list[str]:
    """Expand names and glob patterns (`d*`) to object ids. Raises LanguageError if one of them matches nothing."""
    found: list[str] = []
    for name in names:
        if not any(letter in name for letter in "*?["):
            require(session.staged.configuration, name)
            found.append(name)
            continue
        selection = _select(session.staged, [name])
        _require_all(session.staged, selection)
        found += [each.id for each in selection.objects]
    return found


def _show(session: Session, words: list[str]) -> int:
    selection = _select(session.staged, words, hide=_hidden_patterns(session))
    if selection.xml:
        session.document(_xml_text(session, selection))
        _require_all(session.staged, selection)
        return 0
    _require_all(session.staged, selection)
    text = session.staged.text(selection.objects, hide=selection.hide)
    if text:
        session.document(text)
    return 0


def _xml_text(session: Session, selection: Selection) -> str:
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


def _extract(source: etree._Element, chosen: list[Object]) -> etree._Element:
    """Return a new `<configuration>` with a copy of each selected object, or of its outermost container."""
    configuration = etree.Element("configuration")
    for name in _ALWAYS_SHOWN:
        etree.SubElement(configuration, name)
    done: list[etree._Element] = []
    for each in chosen:
        top = each.element
        for ancestor in each.element.iterancestors(*CONTAINERS):
            top = ancestor
        if top in done:
            continue
        done.append(top)
        if each.keyword == "fencing_topology":
            configuration.append(copy.deepcopy(top))
            continue
        holder = configuration.find(each.kind.section)
        if holder is None:
            holder = etree.SubElement(configuration, each.kind.section)
        holder.append(copy.deepcopy(top))
    return configuration


def _save(session: Session, words: list[str]) -> int:
    if not words or words == ["xml"]:
        raise session.usage("save [xml] [ID ...] FILE")
    *chosen, name = words
    selection = _select(session.staged, chosen, hide=())
    _require_all(session.staged, selection)
    if selection.xml:
        text = _xml_text(session, selection)
    else:
        text = session.staged.text(selection.objects, hide=(), plain=True)
    if name == "-":
        session.document(text)
        return 0
    path = session.call.path(name)
    if os.path.exists(path) and not session.confirm(f"{name} exists; write over it", default=True):
        return 1
    with open(path, "w", encoding="utf-8") as file:
        file.write(text.rstrip("\n") + "\n")
    return 0


def _text_to_change(session: Session, selection: Selection, *, single_line: bool) -> str:
    from ..language.render import render

    if selection.xml:
        return _xml_text(session, selection)
    how = session.staged.rendering()
    return "".join(render(each, how, single_line=single_line) + "\n" for each in selection.objects)


def _take_back(session: Session, selection: Selection, text: str) -> None:
    """Stage the edited text, completely or not at all.

    In the configuration language, selected objects that the text no longer defines are deleted. XML replaces the
    configuration if everything was selected, and updates it otherwise.
    """
    staged = session.staged
    with staged.step():
        if selection.xml:
            configure_load.from_xml(session, text, "replace" if selection.everything else "update")
            return
        lines = configure_load.ordered_lines(session, text)
        named = configure_load.named_objects(lines)
        gone = [each.id for each in selection.objects if (each.keyword, each.id) not in named]
        if gone:
            for note in delete(staged.configuration, [name for name in gone]):
                session.info(note)
            staged.cib.touch()
        configure_load.put_lines(session, lines, whole=True)


def _filter(session: Session, words: list[str]) -> int:
    if not words:
        raise session.usage("filter PROGRAM [xml] [ID ...]")
    selection = _select(session.staged, words[1:], hide=())
    _require_all(session.staged, selection)
    before = _text_to_change(session, selection, single_line=True)
    done = subprocess.run(
        words[0],
        shell=True,
        input=before,
        capture_output=True,
        text=True,
        errors="strict",
        cwd=session.call.cwd,
        check=False,
        env={**os.environ, **session.call.environ},
    )
    if done.stderr:
        session.call.err.write(done.stderr)
    if done.returncode != 0:
        if not done.stderr:
            session.error(f"filter: {words[0]} ended with {done.returncode}; nothing was changed")
        return 1
    if done.stdout != before:
        _take_back(session, selection, done.stdout)
    return 0


def _edit(session: Session, words: list[str]) -> int:
    if session.ask is None or not session.call.interactive:
        return session.error("edit needs a terminal; use filter in scripts")
    selection = _select(session.staged, words, hide=())
    _require_all(session.staged, selection)
    text = before = (
        _text_to_change(session, selection, single_line=False)
        if selection.xml
        else (session.staged.text(selection.objects, hide=(), plain=True) + "\n")
    )
    while True:
        text = _run_editor(session, text, ".xml" if selection.xml else ".crm")
        if text == before:
            return 0
        try:
            _take_back(session, selection, text)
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
        done = subprocess.run([*split(editor), file.name], check=False)
        if done.returncode != 0:
            raise LanguageError(f"the editor {editor} ended with {done.returncode}; nothing was changed")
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
        complete=completions.shown,
    ),
    Command(
        name="save",
        usage="[xml] [ID ...] FILE|-",
        summary="Write the configuration to a file",
        example="configure save /root/cluster.crm",
        run=_save,
        complete=completions.shown,
    ),
    Command(
        name="edit",
        usage="[xml] [ID ...|changed]",
        summary="Change objects in an editor",
        example="configure edit vip",
        run=_edit,
        complete=completions.shown,
    ),
    Command(
        name="filter",
        usage="PROGRAM [xml] [ID ...|changed]",
        summary="Send objects through a program",
        example="configure filter 'sed s/10s/20s/' vip",
        run=_filter,
    ),
)
