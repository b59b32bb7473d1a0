"""`quorate set`: change an option that all nodes share.

The command builds a changed copy of `cluster.shared_settings`, the shared part of quorate.toml, and `propose_settings`
asks the cluster to commit it. `options` holds the common options, such as --dry-run and --force.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.settings import changes as change
from quorate.model.settings.options import SETTABLE_KEY_NAMES
from quorate.model.settings.raw import SettingsChangeError
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.proposal import ChangeOptions, propose_settings, settings_change_command
from quorate.tools.failure import Exit


def parse_pairs(args: Sequence[str]) -> dict[str, str]:
    """Parse NAME=VALUE arguments into a dictionary, refusing malformed and repeated names."""
    pairs: dict[str, str] = {}
    for arg in args:
        name, equals, value = arg.partition("=")
        if not equals or not name:
            raise SettingsChangeError(f"{arg!r} is not of the form NAME=VALUE")
        if name in pairs:
            raise SettingsChangeError(f"{name} is given twice")
        pairs[name] = value
    return pairs


@click.command("set", help=f"Set {', '.join(SETTABLE_KEY_NAMES)}, votes.NODE, or an option of [quorum] on all nodes.")
@click.argument("values", metavar="NAME=VALUE...", nargs=-1, required=True)
@settings_change_command
def set_options(cluster: SettingsClient, options: ChangeOptions, values: Sequence[str]) -> int:
    propose_settings(cluster, options, change.set_options(cluster.shared_settings, parse_pairs(values)))
    return Exit.OK
