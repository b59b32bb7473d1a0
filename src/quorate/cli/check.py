"""`quorate check`: report what on this machine does not fit quorate.toml."""

from __future__ import annotations

import click

from quorate.base.locations import config_path
from quorate.model.settings import SettingsError
from quorate.tools.failure import Exit, print_error_and_return
from quorate.tools.node_files import read_settings
from quorate.tools.setup.check import examine_machine_and_settings


@click.command()
@click.argument("path", required=False)
@click.option(
    "--config", type=click.Path(dir_okay=False), help="The same as PATH. Other commands have this option, too."
)
def check(path: str | None, config: str | None) -> int:
    """Check quorate.toml and whether this machine matches it.

    PATH is the file to check. Default: $QUORATE_CONFIG, else the file in /etc/quorate.
    """
    if path and config:
        return print_error_and_return(Exit.USAGE, f"two files to check, {path} and {config}: give one")
    settings_path = config_path(path or config)
    try:
        settings = read_settings(settings_path)
    except SettingsError as error:
        for settings_error in error.problems:
            click.echo(f"error: {settings_error}", err=True)
        return Exit.CONFIG
    findings = list(examine_machine_and_settings(settings))
    for finding in findings:
        click.echo(str(finding), err=finding.is_fatal)
    if any(finding.is_fatal for finding in findings):
        return Exit.CONFIG
    links = ", ".join(f"{link.name} ({link.kind})" for link in settings.my_links) or "none"
    click.echo(
        f"{settings_path}: node {settings.node} (id {settings.node_id}) of cluster {settings.cluster}; "
        f"{len(settings.nodes)} nodes; links: {links}; digest {settings.digest()}"
    )
    click.echo("fine" if not findings else f"usable, with {len(findings)} warning{'s' if len(findings) > 1 else ''}")
    return Exit.OK
