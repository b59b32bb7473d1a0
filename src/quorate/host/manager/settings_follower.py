"""Applies new settings in the manager daemon once the cluster has agreed on them.

The settings are stored, and the components that were built from the previous ones are recreated. The core (the
manager's state machine) notifies the engine (the membership and messaging process). The node's other processes discover
the change themselves (`supervisor/children`).

This module also polls quorate.toml every few seconds, and passes an operator's edits to the core. The file counts as
edited if it differs from the stored settings. It is not compared with the newest agreed settings, because a file that
has not been rewritten yet would then look edited.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from pathlib import Path

from quorate.base.shortages import TryAgain, require_descriptors
from quorate.core import effects, events
from quorate.host import places
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.places import Places
from quorate.host.state import kept_settings, removal_mark, wanted_engine
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import AgreedSettings

POLL_INTERVAL_SECONDS = 5.0
_FileAndStoredSettings = tuple[AgreedSettings, AgreedSettings | None]
LogCallback = Callable[[str, str, dict[str, str]], None]


class SettingsFollower:
    """Stores the agreed settings, so that the node's processes follow them.

    After each stored change, `on_change` is called in the event loop with the node's new settings. The calls keep the
    order of the changes.
    """

    def __init__(
        self,
        config_path: str,
        paths: Places,
        on_change: Callable[[Settings], None],
        post: Callable[[events.Outer], None],
        report: LogCallback,
    ) -> None:
        self._config_path = Path(config_path)
        self._paths = paths
        self._on_change = on_change
        self._post = post
        self._report = report
        self._last_file_version = places.file_version(self._config_path)
        self._next_poll = asyncio.get_running_loop().call_later(POLL_INTERVAL_SECONDS, self._poll_file)
        file_state = self._check_config_file(self._read_config_file)
        self._is_file_edited = file_state is None or file_state[1]
        # the old and new engine of a switch in progress, as last stored; None if unknown
        self._stored_engines: tuple[str, ...] | None = None
        self._are_settings_stored = True  # the latest agreed settings are on disk
        self._write_lock = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    def store_settings(self, agreed_settings: AgreedSettings, obsolete_edit: AgreedSettings | None = None) -> None:
        """Store newly agreed settings. Return at once; the files are written in a thread.

        `obsolete_edit` is a local edit of quorate.toml that the new settings have made obsolete.
        """
        self._start_task(self._store_settings(agreed_settings, obsolete_edit))

    def switch_engine(self, effect: effects.SwitchEngine) -> None:
        """Store a switch to another engine (to or from Corosync) in the background, and then notify the supervisor."""
        self._start_task(self._switch_engine(effect))

    def store_removal_mark(self) -> None:
        """Store in the background that this node was removed. `close` waits for the write."""
        self._start_task(self._store_removal_mark())

    def _start_task(self, coroutine: Coroutine[None, None, None]) -> None:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _store_removal_mark(self) -> None:
        try:
            await asyncio.to_thread(removal_mark.set_removal_mark, self._paths.state_dir, is_removed=True)
        except OSError as error:
            self._report("error", "storage-failed", {"what": "The removal of this node", "error": str(error.strerror)})

    async def _switch_engine(self, effect: effects.SwitchEngine) -> None:
        async with self._write_lock:
            try:
                if effect.engine_change != self._stored_engines and (effect.engine_change or self._are_settings_stored):
                    await asyncio.to_thread(
                        kept_settings.store_engine_switch, self._paths.state_dir, effect.engine_change
                    )
                    self._stored_engines = effect.engine_change
                wanted_engine.request_engine(self._paths.run, wanted_engine.EngineRequest(effect.engine, effect.at))
            except OSError as error:
                advice = f"{self._paths.state_dir} or {self._paths.run} cannot be written, so the engine stays: {error}"
                self._report("error", "settings", {"advice": advice})

    async def _store_settings(self, agreed_settings: AgreedSettings, obsolete_edit: AgreedSettings | None) -> None:
        async with self._write_lock:
            try:
                is_edited = await asyncio.to_thread(
                    kept_settings.apply_agreed_settings, self._config_path, self._paths.state_dir, agreed_settings
                )
                await asyncio.to_thread(
                    kept_settings.store_agreed_settings,
                    self._paths.state_dir,
                    obsolete_edit,
                    kept_settings.SUPERSEDED_FILE,
                )
                new_settings = await asyncio.to_thread(kept_settings.node_settings, self._config_path)
                self._are_settings_stored = True
            except (OSError, places.PlaceError, SettingsError) as error:
                self._are_settings_stored = False
                self._report("error", "settings-not-kept", {"file": str(self._config_path), "error": str(error)})
                return
        if is_edited:
            self._report("warning", "file-edited", {"file": str(self._config_path)})
        self._on_change(new_settings)

    def _poll_file(self) -> None:
        self._next_poll = asyncio.get_running_loop().call_later(POLL_INTERVAL_SECONDS, self._poll_file)
        if self._write_lock.locked():
            return
        try:
            if (file_version := read_in_thread(places.file_version, self._config_path)) == self._last_file_version:
                return
            require_descriptors(1)
            file_state = self._check_config_file(partial(read_in_thread, self._read_config_file, version=file_version))
        except TryAgain:
            return
        self._last_file_version = file_version
        if file_state is None:
            return
        file_settings, is_edited = file_state
        if is_edited or self._is_file_edited:
            self._post(events.SettingsFileChanged(file_settings=file_settings))
        self._is_file_edited = is_edited

    def _read_config_file(self) -> _FileAndStoredSettings:
        return (
            AgreedSettings.from_settings(places.load_settings(self._config_path)),
            kept_settings.load_agreed_settings(self._paths.state_dir),
        )

    def _check_config_file(self, read: Callable[[], _FileAndStoredSettings]) -> tuple[AgreedSettings, bool] | None:
        """Return the settings in quorate.toml and whether the file was edited, or None if it cannot be read."""
        try:
            file_settings, stored_settings = read()
        except (places.PlaceError, SettingsError) as error:
            self._report("warning", "settings", {"advice": str(error)})
            return None
        return file_settings, stored_settings is None or not file_settings.is_equivalent(stored_settings)

    async def close(self) -> None:
        self._next_poll.cancel()
        if self._tasks:
            await asyncio.wait(set(self._tasks))
