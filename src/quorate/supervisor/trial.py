"""Checks, before a reload changes anything, whether the installed version can take over a running node.

The check imports every module that the node's processes import, and reads the files that they read. `quorate reload`
runs it first, so that it can explain a failure. The supervisor (the parent of the node's processes) then repeats it,
with the interpreter and environment that the new supervisor would get. It then also checks the `floor`.
"""

from __future__ import annotations

import argparse
import importlib
import sys
from pathlib import Path

from quorate._version import FULL_VERSION
from quorate.base.requirements import find_unmet_requirement
from quorate.core.replication.stored import replay_journal
from quorate.host import keys, places
from quorate.host.engine import corosync_process
from quorate.host.process import builds
from quorate.host.state import kept_settings, state_format
from quorate.model import settings
from quorate.model.cib import CibError
from quorate.model.files import authkey
from quorate.model.state.files import GENERATION_NAME, decode_generation
from quorate.model.words import in_words

from . import floor, preloading, reloading

EXIT_CONFIGURATION = 78
_PROGRAM_MODULES = ("quorate.host.disk.service", "quorate.host.watchdog.feeder", "quorate.host.alerts.receiver")
_OLDEST_PYTHON = (3, 11)


class TrialError(Exception):
    """The installed version cannot take over. The message is one sentence that includes the remedy."""


def check_can_take_over(config: Path, format: int) -> settings.Settings:
    """Check that this version can take over the node. `format` is the handover format of the running supervisor. Raises
    TrialError.
    """
    if sys.version_info < _OLDEST_PYTHON:
        raise TrialError(f"quorate needs Python 3.11 or later, and {sys.executable} is {sys.version.split()[0]}")
    if unmet := find_unmet_requirement():
        raise TrialError(in_words(unmet))
    if format != reloading.HANDOVER_FORMAT:
        raise TrialError(
            f"The running quorate cannot be replaced by version {FULL_VERSION} while it runs: their handover formats "
            f"differ (format {format}, "
            f"here {reloading.HANDOVER_FORMAT}). Use maintenance (docs/operate/upgrade.md)"
        )
    try:
        node_settings = kept_settings.node_settings(config)
        paths = places.places(node_settings)
        state_format.check_format(paths.state_dir)
        if node_settings.engine == "heartbeat":
            keys.load_keys(Path(node_settings.key_file))
        else:
            corosync_process.check_configuration(node_settings)
    except (places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
        raise TrialError(str(error)) from None
    console_modules = preloading.CONSOLE_MODULES if node_settings.console.is_enabled else ()
    store_modules = preloading.STORE_MODULES if node_settings.store.nodes else ()
    _import_modules(
        (
            *preloading.shared_modules(node_settings),
            f"quorate.host.engine.{node_settings.engine}",
            *_PROGRAM_MODULES,
            *console_modules,
            *store_modules,
        )
    )
    _import_modules(importlib.import_module("quorate.peer_requests.work").LATE_MODULES)
    _check_stored_cib(paths.state_dir / "cib")
    return node_settings


def _import_modules(modules: tuple[str, ...]) -> None:
    for name in modules:
        try:
            importlib.import_module(name)
        except (ImportError, SyntaxError) as error:
            raise TrialError(f"quorate is only partly installed ({name}: {error}): install it again") from None


def _check_stored_cib(directory: Path) -> None:
    """Read the newest intact configuration, as the new version will at its start."""
    generation_numbers = sorted(
        (int(match[1]) for path in directory.glob("cib-*") if (match := GENERATION_NAME.fullmatch(path.name))),
        reverse=True,
    )
    for number in generation_numbers:
        try:
            generation = decode_generation(number, (directory / f"cib-{number}.xml").read_bytes())
        except FileNotFoundError:
            continue  # The running node has just deleted it.
        if generation is not None:
            try:
                replay_journal(generation.xml, ())
            except CibError as error:
                raise TrialError(
                    f"{directory}/cib-{number}.xml: version {FULL_VERSION} cannot read it: {error}"
                ) from None
            return
    if generation_numbers:
        raise TrialError(f"{directory}: version {FULL_VERSION} can read none of the stored configurations")


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="quorate-trial", description="Check whether the installed quorate can take over a running node."
    )
    parser.add_argument("--config", required=True)
    parser.add_argument("--format", type=int, required=True)
    parser.add_argument("--adopted-processes", action="store_true", help="ignored; a supervisor of 0.5.0 may pass it")
    options = parser.parse_args(arguments)
    # The new version runs from a private copy of the installed files. Make that copy now, while the old supervisor
    # still guards the node. If copying fails, the new supervisor logs a warning.
    builds.pin_to_copy()
    try:
        node_settings = check_can_take_over(Path(options.config), options.format)
        status = reloading.read_status(places.places(node_settings).run)
        if status is None:
            raise TrialError("The running supervisor has not reported its version")
        floor.check_floor(node_settings, status.version)  # The command has shown any warning.
    except (TrialError, floor.FloorError) as error:
        print(error, file=sys.stderr)
        return EXIT_CONFIGURATION
    return 0


if __name__ == "__main__":
    sys.exit(main())
