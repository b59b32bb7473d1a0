"""Formats the difference between two configurations in crm shell syntax, for the configuration history.

Values that look like secrets are masked.
"""

from __future__ import annotations

import copy
import difflib
from collections.abc import Iterator, Sequence

from lxml import etree

from quorate.core.replication.stored import is_internal_set
from quorate.model.cib import Cib
from quorate.model.masking.masks import HIDDEN, SecretMasker, masked_copy
from quorate.model.settings.agreed import AgreedSettingsError, agreed_settings, describe_differences
from quorate.model.words import in_words

from ..shell.language.kinds import ConfigObject, objects, sort_for_listing
from ..shell.language.render import render
from ..shell.language.render_sets import RenderOptions

Element = etree._Element
_UNMASKED_RENDERING = RenderOptions(checks_round_trip=False)  # shows all values, for comparison only


def format_difference(old: Cib, new: Cib) -> list[str]:
    """Return diff lines that begin with `- `, `+ `, or two spaces for context. The list is empty if the configurations
    are equal.
    """
    schemas = [cib.root.get("validate-with") for cib in (old, new)]
    lines = [] if schemas[0] == schemas[1] else [f"- schema {schemas[0]}", f"+ schema {schemas[1]}"]
    lines += [f"+ settings: {change}" for change in _settings_changes(old, new)]
    nodes = sorted({node.get("uname") or "" for cib in (old, new) for node in cib.configuration.iterfind("nodes/node")})
    masker = SecretMasker()
    rendering = RenderOptions(
        is_hidden=lambda name, _: masker.is_secret(name),
        nodes=nodes,
        checks_round_trip=False,
        display_value=masker.mask_text,
    )
    configurations = _without_equal_elements(old.configuration, new.configuration)
    old_objects, new_objects = map(_objects_by_key, configurations)
    # Values are masked before they are rendered, because quoting can disguise a secret inside a value.
    old_masked, new_masked = (_objects_by_key(masked_copy(configuration)) for configuration in configurations)
    for name in sorted(
        {**old_objects, **new_objects}, key=lambda name: (new_objects.get(name) or old_objects[name]).kind.rank
    ):
        old_lines, new_lines = (_object_lines(masked.get(name), rendering) for masked in (old_masked, new_masked))
        lines += _diff_object(old_objects.get(name), new_objects.get(name), old_lines, new_lines)
    return lines


def _settings_changes(old: Cib, new: Cib) -> Sequence[str]:
    """Return the changes in the cluster-wide settings: nodes, links, votes and so on.

    A CIB that is read from a running cluster does not contain these settings.
    """
    try:
        old_settings, new_settings = agreed_settings(old), agreed_settings(new)
    except AgreedSettingsError:
        return ["of a later release"]  # this release cannot parse them
    return (
        ()
        if old_settings is None or new_settings is None
        else [in_words(change) for change in describe_differences(old_settings, new_settings)]
    )


# each section with its children and their serialized XML
_Sections = list[tuple[Element, list[tuple[bytes, Element]]]]


def _without_equal_elements(old: Element, new: Element) -> tuple[Element, Element]:
    """Return copies of both configurations without the elements that are equal in both. Usually only a few elements
    remain, out of thousands.
    """
    old_sections, new_sections = _sections(old), _sections(new)
    return _prune(old_sections, new_sections), _prune(new_sections, old_sections)


def _sections(configuration: Element) -> _Sections:
    return [
        (section, [(etree.tostring(child, with_tail=False), child) for child in section if not is_internal_set(child)])
        for section in configuration.iterchildren(etree.Element)
    ]


def _prune(sections: _Sections, other_sections: _Sections) -> Element:
    """Build a configuration from the elements of `sections` that are not in `other_sections`."""
    other_texts = {text for _, children in other_sections for text, _ in children}
    configuration = etree.Element("configuration")
    for section, children in sections:
        differing_children = [child for text, child in children if text not in other_texts]
        if differing_children:
            pruned_section = etree.SubElement(
                configuration, section.tag, {str(name): str(value) for name, value in section.attrib.items()}
            )
            pruned_section.extend(
                copy.deepcopy(child) for child in (section if section.tag == "fencing-topology" else differing_children)
            )
    return configuration


def _objects_by_key(configuration: Element) -> dict[tuple[str, str], ConfigObject]:
    return {
        (config_object.keyword, config_object.id): config_object
        for config_object in sort_for_listing(objects(configuration))
    }


def _diff_object(
    old_object: ConfigObject | None, new_object: ConfigObject | None, old: list[str], new: list[str]
) -> Iterator[str]:
    """Yield the difference between the masked lines `old` and `new` of an object."""
    if old != new:
        yield from _diff_lines(old, new)
    elif _object_text(old_object, _UNMASKED_RENDERING) != _object_text(
        new_object, _UNMASKED_RENDERING
    ):  # they differ only in a masked value
        for line in old:
            yield from (f"- {line}", f"+ {line}") if HIDDEN in line else (f"  {line}",)


def _object_lines(config_object: ConfigObject | None, rendering: RenderOptions) -> list[str]:
    """Return the lines of an object, without continuation backslashes.

    Otherwise, appending a line would add a backslash to the previous line, which would then show as changed.
    """
    return [
        line.rstrip(" \\")
        for line in SecretMasker().mask_text(_object_text(config_object, rendering)).expandtabs(4).splitlines()
    ]


def _object_text(config_object: ConfigObject | None, rendering: RenderOptions) -> str:
    return "" if config_object is None else render(config_object, rendering)


def _diff_lines(old: list[str], new: list[str]) -> Iterator[str]:
    matcher = difflib.SequenceMatcher(None, old, new, autojunk=False)
    for operation, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if operation == "equal":
            yield from (f"  {line}" for line in old[old_start:old_end])
        else:
            yield from (f"- {line}" for line in old[old_start:old_end])
            yield from (f"+ {line}" for line in new[new_start:new_end])
