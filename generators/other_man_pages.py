"""Generates the man pages that have no completions: quorate.toml, the lock service, the witness and the fence agents.

Their sources are the declared keys, the click commands and the agents' metadata. It runs only in a checkout.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click

from quorate.arbiter_servers.lock_service import config as lock_service_config
from quorate.arbiter_servers.witness import config as witness_config
from quorate.base.locations import CONFIG_FILE_DEFAULT
from quorate.cli.quorate_arbiter import arbiter
from quorate.cli.quorate_witness import witness
from quorate.model.agents import AgentParameter, parse_metadata
from quorate.model.arbiters import KIND_OPTIONS, KindOption
from quorate.model.reports import ExitCode
from quorate.model.settings import SETTINGS_KEYS, SettingsKey
from quorate.tools.installation.layout import is_installed_fence_agent

from .roff import escape, format_definitions, format_header, format_paragraph, format_verbatim
from .settings_page import EXAMPLE_FILE

_FENCE_AGENTS_DIR = Path(__file__).resolve().parents[1] / "agents/fence"
_REPEATED_TABLES = ("nodes", "links", "arbiters")
_SETTINGS_DESCRIPTION = """This file names the cluster, its nodes, and the links that carry heartbeats. Its format is TOML.
Resources and constraints are not in it: they are in the CIB, which `crm configure` edits.

`quorate init` writes the file, and `quorate check` reports its mistakes. It can be the same on all nodes, except for the key
`node`. Editing it does not change a running cluster: use `quorate settings`."""


def generate_pages() -> dict[str, str]:
    """Return the pages by their path relative to `share`."""
    pages = {
        "man5/quorate.toml.5": _format_settings_page(),
        "man8/quorate-arbiter.8": _format_server_page(
            "quorate-arbiter",
            "Lock service for high-availability clusters",
            arbiter,
            lock_service_config.CONFIG_FILE_DEFAULT,
            lock_service_config.format_example(),
            "setup/lock-service.md",
        ),
        "man8/quorate-witness.8": _format_server_page(
            "quorate-witness",
            "Witness and fencing service for high-availability clusters",
            witness,
            witness_config.CONFIG_FILE_DEFAULT,
            witness_config.EXAMPLE_CONFIG,
            "setup/witness.md",
        ),
    }
    for agent in sorted(_FENCE_AGENTS_DIR.iterdir()):
        if is_installed_fence_agent(agent.name):
            pages[f"man8/{agent.name}.8"] = _format_fence_agent_page(agent)
    return {f"man/{path}": "\n".join(lines) + "\n" for path, lines in pages.items()}


def _format_see_also(man_pages: str, manual_page: str) -> list[str]:
    return [".SH SEE ALSO", escape(man_pages), ".PP", escape(f"/usr/share/doc/quorate/{manual_page}")]


def _format_paragraphs(text: str) -> list[str]:
    return [line for paragraph in text.split("\n\n") for line in (".PP", format_paragraph(paragraph))][1:]


def _format_settings_page() -> list[str]:
    lines = [
        *format_header("quorate.toml", 5, "Configuration file of a cluster node"),
        *(".SH SYNOPSIS", CONFIG_FILE_DEFAULT),
        *(".SH DESCRIPTION", *_format_paragraphs(_SETTINGS_DESCRIPTION)),
        ".SH KEYS",
    ]
    for table in dict.fromkeys(("", *(key.table for key in SETTINGS_KEYS))):
        title = f"[[{table}]]" if table in _REPEATED_TABLES else f"[{table}]" if table else "Top of the file"
        lines.append(f'.SS "{title}"')
        lines += format_definitions((key.name, _describe_key(key)) for key in SETTINGS_KEYS if key.table == table)
    for kind, options in KIND_OPTIONS.items():
        lines.append(f'.SS "[arbiters.options] of the kind {escape(kind)}"')
        lines += format_definitions((option.name, _describe_arbiter_option(option)) for option in options)
    return [
        *lines,
        ".SH ENVIRONMENT",
        *format_definitions([("QUORATE_CONFIG", "Another path of this file.")]),
        *(".SH EXAMPLE", *format_verbatim(EXAMPLE_FILE)),
        *_format_see_also("quorate(8), crm(8), quorate-arbiter(8), quorate-witness(8)", "reference/configuration.md"),
    ]


def _describe(description: str, value: str, is_required: bool, default: str) -> str:
    """Return the description of a key or parameter, followed by its values and its default."""
    sentences = (
        description.rstrip("."),
        value and f"Value: {value}",
        f"Default: {default}" if default else "Required" if is_required else "",
    )
    return " ".join(f"{sentence}." for sentence in sentences if sentence)


def _describe_key(key: SettingsKey) -> str:
    value = ", ".join(f"`{choice}`" for choice in key.allowed_values) or key.kind.value
    if not key.allowed_values and key.minimum is not None:
        value += f", {key.minimum} to {key.maximum}"
    default = str(key.default).lower() if isinstance(key.default, bool) else key.default
    default_text = "" if key.required or default in (None, (), "") else f"`{default}`"
    return _describe(key.description, value, key.required, key.default_description or default_text)


def _describe_arbiter_option(option: KindOption) -> str:
    value = ", ".join(f"`{choice}`" for choice in option.values) or option.value_format.value
    return _describe(option.description, value, option.required, option.default and f"`{option.default}`")


def _format_server_page(
    name: str, summary: str, group: click.Group, config_file: str, example: str, manual_page: str
) -> list[str]:
    lines = [
        *format_header(name, 8, summary),
        *(".SH SYNOPSIS", f".B {escape(name)}", "COMMAND [OPTION ...]"),
        *(".SH DESCRIPTION", *_format_paragraphs(f"{group.help}\n\nsystemd runs it as `{name}.service`.")),
        ".SH COMMANDS",
    ]
    for command_name, command in group.commands.items():
        arguments = [param for param in command.params if isinstance(param, click.Argument)]
        usage = [str(param.name).upper() if param.required else f"[{str(param.name).upper()}]" for param in arguments]
        lines += format_definitions([(" ".join([command_name, *usage]), command.help or "")])
        if options := format_definitions(_describe_options(command)):
            lines += [".RS", *options, ".RE"]
    exit_codes = {ExitCode.OK: "Success.", ExitCode.ERROR: "Failure.", ExitCode.CONFIG: "The configuration is invalid."}
    return [
        *lines,
        ".SH FILES",
        *format_definitions([(config_file, "The configuration. The example below explains its keys.")]),
        *(".SH EXIT STATUS", *format_definitions((str(code.value), text) for code, text in exit_codes.items())),
        *(".SH EXAMPLE", *format_verbatim(example)),
        *_format_see_also("quorate(8), quorate.toml(5)", manual_page),
    ]


def _describe_options(command: click.Command) -> Iterator[tuple[str, str]]:
    for option in command.params:
        if isinstance(option, click.Option) and not option.hidden:
            term = ", ".join(sorted(option.opts, key=len)) + ("" if option.is_flag else f" {str(option.name).upper()}")
            text = _describe(
                option.help or "", "", option.required, f"`{option.default}`" if option.show_default else ""
            )
            yield term, text + (f" Environment: `{option.envvar}`." if option.envvar else "")


def _format_fence_agent_page(agent: Path) -> list[str]:
    argv = [sys.executable, "-IBS", str(agent), "--action=metadata"]
    metadata = parse_metadata(subprocess.run(argv, check=True, capture_output=True).stdout)
    actions = ", ".join(action.name for action in metadata.actions)
    usage = (
        f"The cluster runs it for a resource of the type `stonith:{agent.name}`, and passes the parameters on standard "
        "input, one NAME=VALUE on each line. `--help` lists the corresponding options for the command line."
    )
    exit_codes = (
        ("0", "Success. For the action `status`: the node is on."),
        ("1", "Failure."),
        ("2", "For the action `status`: the node is off."),
    )
    return [
        *format_header(agent.name, 8, metadata.short_description),
        *(".SH SYNOPSIS", f".B {agent.name}", "[OPTION ...]"),
        *(".SH DESCRIPTION", *_format_paragraphs(f"{metadata.long_description}\n\n{usage}")),
        *(".SH PARAMETERS", *format_definitions(map(_describe_parameter, metadata.parameters))),
        *(".SH ACTIONS", escape(actions)),
        *(".SH EXIT STATUS", *format_definitions(exit_codes)),
        *_format_see_also("quorate(8), stonith_admin(8)", "setup/fencing.md"),
    ]


def _describe_parameter(parameter: AgentParameter) -> tuple[str, str]:
    value = ", ".join(f"`{choice}`" for choice in parameter.values) or parameter.kind
    default = f"`{parameter.default}`" if parameter.default else ""
    return parameter.name, _describe(parameter.short_description, value, parameter.required, default)
