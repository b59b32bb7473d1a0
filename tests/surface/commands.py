"""Lists the commands and their options, from the tables and parsers that read the command lines."""

from __future__ import annotations

import re
from collections.abc import Iterator

import click

from .source import PACKAGE, find_calls, find_object, parse_file, string_literals

_OPTION = re.compile(r"(?<![\w-])--?[A-Za-z][\w-]*")


def click_commands() -> Iterator[tuple[str, click.Command]]:
    """Yield quorate's own commands and all their subcommands, with their full names."""
    yield from _with_subcommands("quorate", find_object("cli.main:quorate"))
    for name in ("quorate-arbiter", "quorate-witness"):
        members = vars(find_object(f"cli.{name.replace('-', '_')}")).values()
        groups = [member for member in members if isinstance(member, click.Group)]
        yield from _with_subcommands(name, groups[0])


def list_commands() -> Iterator[str]:
    yield from (f"command {path.name}" for path in (PACKAGE.parents[1] / "scripts").iterdir() if path.is_file())
    for name, options in (*_own_commands(), *_compatible_commands(), *_shell_commands()):
        yield f"command {name}"
        yield from (f"option {name} {option}" for option in options)


def _with_subcommands(name: str, command: click.Command) -> Iterator[tuple[str, click.Command]]:
    yield name, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for word in command.list_commands(context):
            yield from _with_subcommands(f"{name} {word}", command.get_command(context, word))


def _own_commands() -> Iterator[tuple[str, list[str]]]:
    for name, command in click_commands():
        options = []
        for parameter in command.params:
            choices = getattr(parameter.type, "choices", ())
            if isinstance(parameter, click.Option):
                options += [*parameter.opts, *parameter.secondary_opts]
                options += [f"{option}={choice}" for option in parameter.opts for choice in choices]
            else:
                options += choices
        yield name, options


def _compatible_commands() -> Iterator[tuple[str, list[str]]]:
    tables = vars(find_object("tools.invocation"))
    module_of = find_object("tools.pacemaker_commands:command_module")
    names = [name for table in tables if table.endswith(("COMMANDS", "DAEMONS")) for name in tables[table]]
    for name in [*names, *filter(None, [tables.get("PACEMAKERD")])]:
        module = module_of(name)
        words = [word for option in module.TABLE.options for word in option.names] if hasattr(module, "TABLE") else []
        for call in () if words else find_calls(parse_file(module.__file__), "gnu_getopt"):
            letters, *long_names = string_literals(call)
            words += [*letters.replace(":", ""), *long_names]
        yield name, [f"-{word}" if len(word) == 1 else f"--{word}" for word in words]


def _shell_commands() -> Iterator[tuple[str, list[str]]]:
    literals = string_literals(parse_file(find_object("tools.shell.main").__file__))
    yield "crm", [text for text in literals if _OPTION.fullmatch(text)]
    load_level = find_object("tools.shell.levels:load_level")
    for alias in find_object("tools.shell.levels:LEVEL_ALIASES"):
        yield f"crm {alias}", []
    for name in find_object("tools.shell.levels:MODULE_BY_LEVEL"):
        level, prefix = load_level(name), "crm" if name == "root" else f"crm {name}"
        yield from ((f"crm {alias}", []) for alias in level.aliases)
        yield from ((f"{prefix} {sublevel}", []) for sublevel in level.sublevels)
        for command in level.commands:
            yield from ((f"{prefix} {word}", _OPTION.findall(command.usage)) for word in command.names)
