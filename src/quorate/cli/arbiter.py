"""`quorate arbiter`: add, change or remove arbiters while the cluster runs.

An arbiter is a third party (quorum disk, lock service, witness, ...) that helps to decide whether a partition may run
resources. Each command builds a changed copy of the settings that all nodes share, and asks the cluster to commit it.
All commands take common options, such as --dry-run and --force.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.arbiters import POWER_BY_KIND
from quorate.model.settings import changes as change
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.proposal import ChangeOptions, propose_settings, settings_change_command
from quorate.tools.failure import Exit

from .arbiters_reset import reset_reused_arbiter
from .set import parse_pairs


@click.group()
def arbiter() -> None:
    """Add, change or remove arbiters while the cluster runs. `quorate arbiters` shows their answers."""


@arbiter.command("add")
@click.argument("name")
@click.argument("kind", type=click.Choice(list(POWER_BY_KIND)))
@click.argument("values", metavar="[KEY=VALUE...]", nargs=-1)
@settings_change_command
def add_arbiter(cluster: SettingsClient, options: ChangeOptions, name: str, kind: str, values: Sequence[str]) -> int:
    """Add the arbiter NAME. If it votes, the same change removes two_node.

    A lock service or witness that has served an earlier cluster of this name is first reset, unless that cluster still
    uses it. That can take a minute."""
    new_settings = change.add_patient_arbiter(cluster.shared_settings, name, kind, parse_pairs(values))
    reset_reused_arbiter(cluster, options, next(added for added in new_settings.arbiters if added.name == name))
    propose_settings(cluster, options, new_settings)
    return Exit.OK


@arbiter.command("change")
@click.argument("name")
@click.argument("values", metavar="KEY=VALUE...", nargs=-1, required=True)
@settings_change_command
def change_arbiter(cluster: SettingsClient, options: ChangeOptions, name: str, values: Sequence[str]) -> int:
    """Change options of the arbiter NAME.

    An example is the new address of a lock service. KEY= without a value removes an option."""
    propose_settings(cluster, options, change.change_arbiter(cluster.shared_settings, name, parse_pairs(values)))
    return Exit.OK


@arbiter.command("remove")
@click.argument("name")
@settings_change_command
def remove_arbiter(cluster: SettingsClient, options: ChangeOptions, name: str) -> int:
    """Remove the arbiter NAME. If two nodes then have no arbiter that votes, the same change sets two_node."""
    propose_settings(cluster, options, change.remove_arbiter(cluster.shared_settings, name))
    return Exit.OK
