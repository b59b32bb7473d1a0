"""`quorate set`: change an option that all nodes share."""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.model.settings import changes as change
from quorate.model.settings.options import SETTABLE
from quorate.model.settings.raw import ChangeError
from quorate.tools.changes.cluster import ChangedCluster
from quorate.tools.changes.proposal import Wishes, changing, propose
from quorate.tools.failure import Exit


def pairs_of(words: Sequence[str]) -> dict[str, str]:
    """Parse NAME=VALUE arguments into a dictionary, refusing malformed and repeated names."""
    found: dict[str, str] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals or not name:
            raise ChangeError(f"{word!r} is not of the form NAME=VALUE")
        if name in found:
            raise ChangeError(f"{name} is given twice")
        found[name] = value
    return found


@click.command("set", help=f"Set {', '.join(SETTABLE)}, votes.NODE, or an option of [quorum] on all nodes.")
@click.argument("values", metavar="NAME=VALUE...", nargs=-1, required=True)
@changing
def set_options(cluster: ChangedCluster, wishes: Wishes, values: Sequence[str]) -> int:
    propose(cluster, wishes, change.options_set(cluster.agreed, pairs_of(values)))
    return Exit.OK
