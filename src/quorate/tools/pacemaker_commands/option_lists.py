"""Implement --list-options of crm_attribute and crm_resource from the tables in `model.options`.

Cluster shells validate their users' input against the XML output. It therefore also lists, as deprecated, the Pacemaker
options that have no effect in quorate, because scripts set them. Text output omits advanced and deprecated options
unless `--all` is given.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from lxml import etree

from quorate.model.options import CLUSTER_OPTIONS, FENCING_OPTIONS, PRIMITIVE_OPTIONS, Option, ValueKind
from quorate.model.options.cluster import idle_options

from ..options import VERSION
from .output import Output


class _List(msgspec.Struct, frozen=True, kw_only=True):
    """One list of options, with its heading."""

    agent: str  # the resource-agent name in the XML, which other tools rely on
    title: str
    about: str
    options: tuple[Option, ...]


def by_each_name(options: Iterable[Option]) -> tuple[Option, ...]:
    """Return the options plus a separate entry for each newer name of an option, so that cluster shells accept that
    name.
    """
    return tuple(
        row
        for option in options
        for row in (*(msgspec.structs.replace(option, name=name, newer=(), older=()) for name in option.newer), option)
    )


_LISTS = {
    "cluster": _List(
        agent="cluster-options",
        title="Cluster options",
        about="They hold for the whole cluster and stand in crm_config, in a cluster_property_set. They are also called properties.",
        options=by_each_name((*CLUSTER_OPTIONS, *idle_options())),
    ),
    "primitive": _List(
        agent="primitive-meta",
        title="Meta attributes of primitive resources",
        about="They say what the cluster does with a resource. The agent does not need them.",
        options=by_each_name(PRIMITIVE_OPTIONS),
    ),
    "fencing": _List(
        agent="fence-attributes",
        title="Parameters of every fence device",
        about="Fence devices take them beside the parameters of their agents.",
        options=by_each_name(FENCING_OPTIONS),
    ),
}
_TYPES = {ValueKind.TIME: "duration"}


def show(output: Output, kind: str, *, everything: bool) -> int:
    """Print a list of options. `kind` is a key of `_LISTS`."""
    chosen = _LISTS[kind]
    if output.xml:
        _show_xml(output, chosen)
        return 0
    plain = [each for each in chosen.options if not each.advanced and not each.deprecated]
    parts = [chosen.title, chosen.about, *(_text(each, "  ") for each in plain)]
    if everything:
        for heading, some in (
            ("ADVANCED", [each for each in chosen.options if each.advanced and not each.deprecated]),
            ("DEPRECATED", [each for each in chosen.options if each.deprecated]),
        ):
            parts += [f"  * {heading} OPTIONS:", *(_text(each, "    ") for each in some)] if some else []
    output.lines("\n\n".join(parts))
    return 0


def _type(option: Option) -> str:
    return "string" if takes_time_or_word(option) else _TYPES.get(option.kind, option.kind.value)


def takes_time_or_word(option: Option) -> bool:
    """Return whether the option accepts keywords as well as durations.

    The metadata declares such an option as a string, because pcs would otherwise reject the keywords.
    """
    return option.kind is ValueKind.TIME and bool(option.values)


def words(option: Option) -> list[str]:
    """Return all keywords that the option accepts, including legacy synonyms."""
    return [*option.values, *(word for word, _ in option.synonyms)]


def _text(option: Option, indent: str) -> str:
    default = "no default" if option.default is None else f'default: "{option.default}"'
    if option.kind is ValueKind.SELECT:
        values = ", ".join(f'"{word}"' + (" (default)" if word == option.default else "") for word in words(option))
    elif takes_time_or_word(option):
        values = "duration, " + ", ".join(f'"{word}"' for word in words(option)) + f" ({default})"
    else:
        values = f"{_type(option)} ({default})"
    whose = " (written by the cluster)" if option.generated else ""
    lines = [
        f"* {option.name}: {option.short}",
        *([f"  * {option.long}"] if option.long else []),
        f"  * Possible values{whose}: {values}",
    ]
    return "\n".join(indent + line for line in lines)


def _show_xml(output: Output, chosen: _List) -> None:
    agent = output.element("resource-agent", name=chosen.agent, version=VERSION)
    etree.SubElement(agent, "version").text = "1.1"
    describe(agent, chosen.title, chosen.about)
    holder = etree.SubElement(agent, "parameters")
    for option in chosen.options:
        element = etree.SubElement(holder, "parameter", name=option.name)
        element.set("advanced", str(int(option.advanced)))
        element.set("generated", str(int(option.generated)))
        if option.deprecated:
            etree.SubElement(element, "deprecated")
        describe(element, option.short, option.long)
        content = etree.SubElement(element, "content", type=_type(option))
        if option.default is not None:
            content.set("default", option.default)
        for word in words(option) if option.kind is ValueKind.SELECT else ():
            etree.SubElement(content, "option", value=word)


def describe(element: etree._Element, short: str, long: str) -> None:
    etree.SubElement(element, "longdesc", lang="en").text = long or short
    etree.SubElement(element, "shortdesc", lang="en").text = short
