"""Decide whether two configurations differ only in their fencing.

The fencing consists of the devices, their templates and the topology, and of the groups, clones, tags and constraints
that concern only devices. Whatever another part of the configuration refers to by `id-ref` also belongs to that part.
This module compares elements, and evaluates no parameter.

Source: docs/decisions/0720-a-survivor-repairs-its-fencing.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.document import Element, attributes_of, id_and_references
from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.posix import PatternError, compile_pattern

from .configuration import is_fence_device

_PARENT_TAGS = ("group", "clone", "master")


def changes_only_fencing(before: Cib, after: Cib) -> bool:
    """Return whether the configuration sections are equal apart from their fencing."""
    if remote_and_guest_names(before.configuration) != remote_and_guest_names(after.configuration):
        return False
    old_fencing, new_fencing = find_fencing_elements(before), find_fencing_elements(after)
    shared_ids = {
        reference.get("id-ref", "")
        for element in (*old_fencing, *new_fencing)
        for reference in element.iterfind(".//*[@id-ref]")
    }
    old_fencing.update(_in_unused_templates(before, shared_ids))
    new_fencing.update(_in_unused_templates(after, shared_ids))
    return list(_outline_without(before, old_fencing)) == list(_outline_without(after, new_fencing))


def find_fencing_elements(cib: Cib) -> set[Element]:
    """Return the elements that concern only fencing, each of which stands for its whole subtree."""
    configuration = cib.configuration
    elements = {element for element in configuration.iter("primitive") if is_fence_device(cib, element)}
    elements.update(configuration.iterfind("resources/template[@class='stonith']"))
    for parent in configuration.iter(*_PARENT_TAGS):
        if (members := set(parent.iter("primitive"))) and members <= elements:
            elements.add(parent)
    for path in ("tags/tag", "constraints/*"):  # Tags come first, because a constraint may name one.
        fencing_ids = {element.get("id") for element in elements}
        for element in configuration.iterfind(path):
            if (subject_ids := set(_subject_ids(cib, element))) and subject_ids <= fencing_ids:
                elements.add(element)
    return elements | set(configuration.iterchildren("fencing-topology"))


def _subject_ids(cib: Cib, element: Element) -> Iterator[str]:
    """Yield the IDs of the resources, templates and tags that a constraint or a tag concerns."""
    for part in (element, *element.iter("resource_set", "resource_ref", "obj_ref")):
        yield from id_and_references(part)[1]
    if (pattern := element.get("rsc-pattern")) is None:
        return
    try:
        expression = compile_pattern(pattern.removeprefix("!"))
    except PatternError:
        return  # The scheduler applies such a constraint to nothing.
    for resource in cib.configuration.iterfind("resources/*[@id]"):
        if resource.tag != "template" and bool(expression.search(resource.get("id", ""))) != pattern.startswith("!"):
            yield resource.get("id", "")


def _in_unused_templates(cib: Cib, ids: Collection[str]) -> Iterator[Element]:
    """Yield the elements with these IDs that lie in a template which only serves to hold them."""
    for template in cib.configuration.iterfind("resources/template"):
        if template.get("id", "") not in cib.references():
            yield from (element for element in template.iterfind(".//*[@id]") if element.get("id", "") in ids)


def _outline_without(cib: Cib, fencing: set[Element]) -> Iterator[tuple[object, ...]]:
    """Yield a comparable row for each element outside `fencing`, and for all that such elements refer to.

    A device in a group with services keeps its place in the outline, because the later members depend on it.
    """
    sections = sorted(cib.configuration.iterchildren(etree.Element), key=lambda section: str(section.tag))
    stack = [
        (str(section.tag), 0, element)
        for section in sections
        if section not in fencing
        for element in section.iterchildren(etree.Element)
        if element not in fencing
    ]
    followed_ids: set[str] = set()
    while stack:
        origin, depth, element = stack.pop()
        if depth and element in fencing and origin == "resources":
            yield origin, depth, element.get("id")
            continue
        yield origin, depth, element.tag, sorted(attributes_of(element))
        stack += ((origin, depth + 1, child) for child in element.iterchildren(etree.Element))
        for id in id_and_references(element)[1]:
            target = cib.find_id(id)
            if target is not None and id not in followed_ids and (id == element.get("id-ref") or target.tag == "tag"):
                followed_ids.add(id)
                stack.append(("reference", 0, target))
