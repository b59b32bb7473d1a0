"""Which objects a command is about: ids, patterns, `type:`, `tag:`, `related:`, `changed`, joined by `and` and `or`."""

from __future__ import annotations

import fnmatch

import msgspec

from .configuration import HIDDEN_DEFAULT, Staged
from .language.kinds import RESOURCE_TAGS, Object, members
from .language.lexer import LanguageError
from .language.render import agent_name
from .structure import refers_to, suggestion


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that a command's words select. `missing`: names for which there is no object. `hide`: patterns of attribute names to
    obscure."""

    objects: list[Object]
    missing: list[str]
    hide: tuple[str, ...]
    xml: bool
    everything: bool


def select(staged: Staged, words: list[str], *, hide: tuple[str, ...] = HIDDEN_DEFAULT) -> Selection:
    """The objects that a command's words select. The word `xml` may stand first or behind `obscure:`, which adds to what is hidden
    anyway."""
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


def _term(staged: Staged, everything: list[Object], term: str) -> list[Object]:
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
        return related(everything, rest)
    exact = [each for each in everything if each.id == term or (each.keyword == "node" and each.element.get("id") == term)]
    if exact:
        return exact
    return [each for each in everything if fnmatch.fnmatchcase(each.id, term)] if any(c in term for c in "*?[") else []


def related(everything: list[Object], name: str) -> list[Object]:
    """The object, its containers, what refers to it; or all resources of an agent."""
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
    element = found.element
    full = ":".join(p for p in (element.get("class"), element.get("provider"), element.get("type")) if p)
    return (element.get("type") or "", agent_name(element), full)


def require_all(staged: Staged, selection: Selection) -> None:
    """LanguageError for the first name without an object."""
    for name in selection.missing:
        raise LanguageError(f"there is no object {name}{suggestion(staged.configuration, name)}")
