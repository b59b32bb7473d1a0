"""Writes the key file for a bundle's container before the container starts, and removes it when the container stops.

As in Pacemaker, a bundle's container runs a remote daemon, through which the cluster manages the service inside. The
key authenticates the cluster's connection to that daemon, and is valid for this one replica only.

If the container runs on a cluster member, that member derives the key from the cluster key. If it runs on a remote
node, the key arrives with the request to start the container. The sender is the member that holds the connection to
that remote node.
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
from quorate.model.words import LocalizedError

SECRET = "bundle-key"  # The key's name among the container's secrets on a remote node.

# Takes the container and the guest node, and returns the file's text. Raises LocalizedError.
KeyProvider = Callable[[str, str], str]


class NoBundleKey(LocalizedError):
    """The key could not be provided. The container must not start, because nothing could connect to it."""


def update_bundle_key_file(
    effect: RunAgent,
    key_provider: KeyProvider | None,
    directory: Path = Path(bundles.HOST_KEY_DIRECTORY),
    run_directory: Path | None = None,
) -> None:
    """Write the key of a bundle node for a start, and remove it for a stop. This is called before every agent action.

    `effect` describes the agent action. If the file system is full, `run_reserve` frees space that was set aside in
    `run_directory` for this case. Raises NoBundleKey.
    """
    node = effect.meta.get(bundles.NODE, "")
    if not node or "/" in node or key_provider is None:
        return
    file = directory / f"{node}.key"
    if effect.operation == "stop":
        with contextlib.suppress(OSError):  # This must not fail the stop. The next start replaces the file.
            file.unlink()
    elif effect.operation == "start":
        try:
            run_reserve.create_using_reserve(
                (run_directory or directory) / file.name, lambda: directories.own(directory, 0o700)
            )
            run_reserve.write(file, key_provider(effect.resource, node).encode(), 0o600, run=run_directory)
        except OSError as error:
            raise NoBundleKey(say("reasons.no-bundle-key", file=str(file), why=error.strerror or "")) from None
        except LocalizedError as error:
            raise NoBundleKey(say("reasons.no-bundle-key", file=str(file), why=error.localized_message)) from None
