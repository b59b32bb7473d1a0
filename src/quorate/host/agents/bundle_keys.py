"""The key file that the container of a bundle is given: there before the container starts, and gone when it is stopped.

It opens the connection to this one replica, and nothing else. A member computes it from the cluster's key. A remote node gets it from its
host, with the start of the container, as it gets secrets.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path

from quorate.base import directories
from quorate.core.effects import RunAgent
from quorate.host import run_reserve
from quorate.model.cib import bundles
from quorate.model.sentences import say
from quorate.model.words import SaidError

SECRET = "bundle-key"  # on a remote node: the name under which it is kept among the secrets of the container

KeyOf = Callable[[str, str], str]  # container, guest node -> the text of the file; raises SaidError


class NoBundleKey(SaidError):
    """The container must not start: nobody could connect to it."""


def prepare(
    effect: RunAgent, key_of: KeyOf | None, directory: Path = Path(bundles.KEYS), run: Path | None = None
) -> None:
    """Write the key of a bundle's node at a start, and remove it at a stop. Called before any action of an agent. Raises NoBundleKey.
    `run` is the run directory, whose reserve is used if there is no room."""
    node = effect.meta.get(bundles.NODE, "")
    if not node or "/" in node or key_of is None:
        return
    file = directory / f"{node}.key"
    if effect.operation == "stop":
        with contextlib.suppress(OSError):  # a stop must not fail for it; the next start replaces it
            file.unlink()
    elif effect.operation == "start":
        try:
            run_reserve.with_room((run or directory) / file.name, lambda: directories.own(directory, 0o700))
            run_reserve.write(file, key_of(effect.resource, node).encode(), 0o600, run=run)
        except OSError as error:
            raise NoBundleKey(say("reasons.no-bundle-key", file=str(file), why=error.strerror or "")) from None
        except SaidError as error:
            raise NoBundleKey(say("reasons.no-bundle-key", file=str(file), why=error.said)) from None
