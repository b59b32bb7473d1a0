"""`quorate check`: report what on this machine does not fit quorate.toml."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import click

from quorate.base.locations import config_path
from quorate.model.settings import Settings, SettingsError
from quorate.tools.failure import Exit, print_error_and_return
from quorate.tools.node.node_files import read_settings
from quorate.tools.setup.check import examine_machine_and_settings

from .json_output import json_option, print_json


@click.command()
@click.argument("path", required=False)
@click.option(
    "--config", type=click.Path(dir_okay=False), help="The same as PATH. Other commands have this option, too."
)
@json_option
def check(path: str | None, config: str | None, as_json: bool) -> int:
    """Check quorate.toml and whether this machine matches it.

    PATH is the file to check. Default: $QUORATE_CONFIG, else the file in /etc/quorate.
    """
    if path and config:
        return print_error_and_return(Exit.USAGE, f"two files to check, {path} and {config}: give one")
    settings_path = config_path(path or config)
    try:
        settings = read_settings(settings_path)
    except SettingsError as error:
        if as_json:
            _print_document(settings_path, None, [("settings", "error", str(problem)) for problem in error.problems])
        else:
            click.echo("\n".join(f"error: {problem}" for problem in error.problems), err=True)
        return Exit.CONFIG
    findings = list(examine_machine_and_settings(settings))
    exit_code = Exit.CONFIG if any(finding.is_fatal for finding in findings) else Exit.OK
    if as_json:
        problems = [
            (finding.code, finding.severity, str(finding).removeprefix(f"{finding.severity}: ")) for finding in findings
        ]
        _print_document(settings_path, settings, problems)
        return exit_code
    for finding in findings:
        click.echo(str(finding), err=finding.is_fatal)
    if exit_code != Exit.OK:
        return exit_code
    links = ", ".join(f"{link.name} ({link.kind})" for link in settings.my_links) or "none"
    click.echo(
        f"{settings_path}: node {settings.node} (id {settings.node_id}) of cluster {settings.cluster}; "
        f"{len(settings.nodes)} nodes; links: {links}; digest {settings.digest()}"
    )
    click.echo("fine" if not findings else f"usable, with {len(findings)} warning{'s' if len(findings) > 1 else ''}")
    return Exit.OK


def _print_document(path: Path, settings: Settings | None, problems: Sequence[tuple[str, str, str]]) -> None:
    """Print the result as JSON. `settings` is None if the file cannot be used. A problem is (code, severity, text)."""
    print_json(
        {
            "file": str(path),
            "usable": all(severity != "error" for _, severity, _ in problems),
            "cluster": settings and settings.cluster,
            "node": settings and settings.node,
            "digest": settings and settings.digest(),
            "problems": [{"code": code, "severity": severity, "text": text} for code, severity, text in problems],
        }
    )
