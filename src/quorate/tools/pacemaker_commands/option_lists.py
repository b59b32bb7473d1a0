"""Implement --list-options of crm_attribute and crm_resource from the tables in `model.options`.

Cluster shells validate their users' input against the XML output. Some Pacemaker options have no effect in quorate, but
existing scripts still set them, so they are listed too, as deprecated. Text output omits advanced and deprecated
options unless `--all` is given.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from lxml import etree

from quorate.model.options import CLUSTER_OPTIONS, FENCING_OPTIONS, PRIMITIVE_OPTIONS, Option, ValueKind
from quorate.model.options.cluster import no_effect_options

from ..command_line.options import PACEMAKER_VERSION
from .output import CommandOutput


class _OptionList(msgspec.Struct, frozen=True, kw_only=True):
    """One list of options, with its heading."""

    agent_name: str  # the resource-agent name in the XML, which other tools rely on
    title: str
    description: str
    options: tuple[Option, ...]


def with_newer_names(options: Iterable[Option]) -> tuple[Option, ...]:
    """Return the options, plus a separate entry for each newer name of an option.

    For example, `stonith-enabled` is also listed as `fencing-enabled`, so that cluster shells accept both.
    """
    return tuple(
        row
        for option in options
        for row in (
            *(
                msgspec.structs.replace(option, name=name, newer_names=(), older_names=())
                for name in option.newer_names
            ),
            option,
        )
    )


_OPTION_LISTS = {
    "cluster": _OptionList(
        agent_name="cluster-options",
        title="Cluster options",
        description="They apply to the whole cluster and are stored in crm_config, in a cluster_property_set. They "
        "are also called properties.",
        options=with_newer_names((*CLUSTER_OPTIONS, *no_effect_options())),
    ),
    "primitive": _OptionList(
        agent_name="primitive-meta",
        title="Meta attributes of primitive resources",
        description="They say what the cluster does with a resource. The agent does not need them.",
        options=with_newer_names(PRIMITIVE_OPTIONS),
    ),
    "fencing": _OptionList(
        agent_name="fence-attributes",
        title="Parameters of every fence device",
        description="Fence devices take them in addition to the parameters of their agents.",
        options=with_newer_names(FENCING_OPTIONS),
    ),
}
_TYPE_NAMES = {ValueKind.TIME: "duration"}


def print_option_list(output: CommandOutput, kind: str, *, show_all: bool) -> int:
    """Print a list of options. `kind` is a key of `_OPTION_LISTS`."""
    option_list = _OPTION_LISTS[kind]
    if output.is_xml:
        _show_xml(output, option_list)
        return 0
    basic_options = [option for option in option_list.options if not option.advanced and not option.deprecated]
    parts = [option_list.title, option_list.description, *(_format_option(option, "  ") for option in basic_options)]
    if show_all:
        for heading, group in (
            ("ADVANCED", [option for option in option_list.options if option.advanced and not option.deprecated]),
            ("DEPRECATED", [option for option in option_list.options if option.deprecated]),
        ):
            parts += [f"  * {heading} OPTIONS:", *(_format_option(option, "    ") for option in group)] if group else []
    output.print_lines("\n\n".join(parts))
    return 0


def _type_name(option: Option) -> str:
    return "string" if takes_time_or_keyword(option) else _TYPE_NAMES.get(option.kind, option.kind.value)


def takes_time_or_keyword(option: Option) -> bool:
    """Return whether the option accepts keywords as well as durations.

    The metadata declares such an option as a string, because pcs would otherwise reject the keywords.
    """
    return option.kind is ValueKind.TIME and bool(option.values)


def allowed_values(option: Option) -> list[str]:
    """Return all keywords that the option accepts, including legacy synonyms."""
    return [*option.values, *(keyword_value for keyword_value, _ in option.synonyms)]


def _format_option(option: Option, indent: str) -> str:
    default = "no default" if option.default is None else f'default: "{option.default}"'
    if option.kind is ValueKind.SELECT:
        values = ", ".join(
            f'"{word}"' + (" (default)" if word == option.default else "") for word in allowed_values(option)
        )
    elif takes_time_or_keyword(option):
        values = "duration, " + ", ".join(f'"{word}"' for word in allowed_values(option)) + f" ({default})"
    else:
        values = f"{_type_name(option)} ({default})"
    generated_note = " (written by the cluster)" if option.generated else ""
    lines = [
        f"* {option.name}: {option.summary}",
        *([f"  * {option.description}"] if option.description else []),
        f"  * Possible values{generated_note}: {values}",
    ]
    return "\n".join(indent + line for line in lines)


def _show_xml(output: CommandOutput, option_list: _OptionList) -> None:
    agent = output.add_element("resource-agent", name=option_list.agent_name, version=PACEMAKER_VERSION)
    etree.SubElement(agent, "version").text = "1.1"
    add_descriptions(agent, option_list.title, option_list.description)
    parameters = etree.SubElement(agent, "parameters")
    for option in option_list.options:
        element = etree.SubElement(parameters, "parameter", name=option.name)
        element.set("advanced", str(int(option.advanced)))
        element.set("generated", str(int(option.generated)))
        if option.deprecated:
            etree.SubElement(element, "deprecated")
        add_descriptions(element, option.summary, option.description)
        content = etree.SubElement(element, "content", type=_type_name(option))
        if option.default is not None:
            content.set("default", option.default)
        for word in allowed_values(option) if option.kind is ValueKind.SELECT else ():
            etree.SubElement(content, "option", value=word)


def add_descriptions(element: etree._Element, short_description: str, long_description: str) -> None:
    etree.SubElement(element, "longdesc", lang="en").text = long_description or short_description
    etree.SubElement(element, "shortdesc", lang="en").text = short_description
