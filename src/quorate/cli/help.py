"""`quorate help [COMMAND...]`: lists all commands, or prints the same text as `quorate COMMAND... --help`."""

from __future__ import annotations

import click

from .suggestions import unknown_command_error


@click.command("help")
@click.argument("names", metavar="[COMMAND]...", nargs=-1)
@click.pass_context
def help_(context: click.Context, names: tuple[str, ...]) -> None:
    """Explain COMMAND, such as `quorate help node add`. Without COMMAND, list all commands."""
    context = context.find_root()
    if not names:
        click.echo(_format_all_commands(context))
        return
    for name in names:
        group = context.command
        command = group.get_command(context, name) if isinstance(group, click.Group) else None
        if command is None:
            raise unknown_command_error(context, name)
        if not command.add_help_option:  # It parses its own options, and prints its own help.
            command.invoke(command.make_context(name, ["--help"], parent=context))
            return
        context = click.Context(command, parent=context, info_name=name, **command.context_settings)
    click.echo(context.get_help())


def _format_all_commands(context: click.Context) -> str:
    group, formatter = context.command, context.make_formatter()
    assert isinstance(group, click.Group)
    group.format_usage(context, formatter)
    group.format_commands(context, formatter)
    return f"{formatter.getvalue()}\n`crm help` lists the commands that configure, move and stop services."
