"""The `--json` option of the commands that report. docs/reference/commands.md lists the keys of each document."""

from __future__ import annotations

from collections.abc import Mapping

import click


def _inherit_from_group(context: click.Context, parameter: click.Parameter, value: bool) -> bool:
    """Accept the option before the subcommand too, as in `quorate history --json drills`."""
    return value or (context.parent is not None and bool(context.parent.params.get("as_json")))


json_option = click.option("--json", "as_json", is_flag=True, callback=_inherit_from_group, help="Print JSON.")


def print_json(document: Mapping[str, object]) -> None:
    click.echo(format_json(document))


def format_json(document: Mapping[str, object]) -> str:
    """Return one JSON object in ASCII. Passwords and tokens in URLs are masked."""
    import json  # imported late, because text output does not need it

    return json.dumps(_with_masks(document), indent=2)


def _with_masks(value: object) -> object:
    from quorate.model.masking.masks import mask_commands

    if isinstance(value, Mapping):
        return {key: _with_masks(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_with_masks(item) for item in value]
    return mask_commands(value) if isinstance(value, str) else value
