"""What the manager's process does once the cluster has agreed on other settings: they are kept, and what it made of the former is made
anew. The engine is told by the core, the node's other processes find them by themselves (`supervisor/children`).

The settings are stored, and the components that were built from the previous ones are recreated. The core notifies the
engine, and the node's other processes discover the change themselves (`host/supervisor/children`).

quorate.toml is polled every few seconds. If it was edited, its content is passed to the core. The agreed settings from
which it was last written are stored too, so a file that is only about to be rewritten does not count as edited.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from pathlib import Path

from quorate.core import effects, events
from quorate.host import kept_settings, places, wanted_engine
from quorate.host.places import Places
from quorate.model.settings import Settings, SettingsError
from quorate.model.settings.agreed import Agreed

LOOK_SECONDS = 5.0
Tell = Callable[[str, str, dict[str, str]], None]


class Following:
    """Stores the agreed settings, so that the node's processes follow them.

    After each stored change, `on_change` is called in the event loop with the node's new settings. The calls keep the
    order of the changes.
    """

    def __init__(
        self,
        config: str,
        where: Places,
        work_by: Callable[[Settings], None],
        post: Callable[[events.Outer], None],
        tell: Tell,
    ) -> None:
        self._config = Path(config)
        self._where = where
        self._work_by = work_by
        self._post = post
        self._tell = tell
        self._seen = places.change_mark(self._config)
        self._next_look = asyncio.get_running_loop().call_later(LOOK_SECONDS, self._look)
        found = self._read()
        self._is_edited = found is None or found[1]
        self._between: tuple[str, ...] | None = None  # the engines of a switch, as last stored; None if unknown
        self._is_kept = True  # the latest agreed settings are on disk
        self._turn = asyncio.Lock()
        self._tasks: set[asyncio.Task[None]] = set()

    def take(self, agreed: Agreed, passed: Agreed | None = None) -> None:
        """Store newly agreed settings. Return at once; the files are written in a thread.

        `superseded` is a local edit of quorate.toml that the new settings have made obsolete.
        """
        self._begin(self._take(agreed, passed))

    def switch_engine(self, effect: effects.SwitchEngine) -> None:
        """Store a switch of the engine, and notify the supervisor once it is on disk. Return at once."""
        self._begin(self._switch_engine(effect))

    def _begin(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _switch_engine(self, effect: effects.SwitchEngine) -> None:
        async with self._turn:
            try:
                if effect.between != self._between and (effect.between or self._is_kept):
                    await asyncio.to_thread(kept_settings.keep_engines, self._where.state, effect.between)
                    self._between = effect.between
                wanted_engine.want(self._where.run, wanted_engine.Wanted(effect.engine, effect.at))
            except OSError as error:
                advice = f"{self._where.state} or {self._where.run} cannot be written, so the engine stays: {error}"
                self._tell("error", "settings", {"advice": advice})

    async def _take(self, agreed: Agreed, passed: Agreed | None) -> None:
        async with self._turn:
            try:
                is_edited = await asyncio.to_thread(kept_settings.take, self._config, self._where.state, agreed)
                await asyncio.to_thread(kept_settings.keep, self._where.state, passed, kept_settings.PASSED)
                chosen = await asyncio.to_thread(kept_settings.node_settings, self._config)
                self._is_kept = True
            except (OSError, places.PlaceError, SettingsError) as error:
                self._is_kept = False
                self._tell("error", "settings-not-kept", {"file": str(self._config), "error": str(error)})
                return
        if is_edited:
            self._tell("warning", "file-edited", {"file": str(self._config)})
        self._work_by(chosen)

    def _look(self) -> None:
        self._next_look = asyncio.get_running_loop().call_later(LOOK_SECONDS, self._look)
        if (mark := places.change_mark(self._config)) == self._seen or self._turn.locked():
            return
        self._seen = mark
        if (found := self._read()) is None:
            return
        file, is_edited = found
        if is_edited or self._is_edited:
            self._post(events.FileRead(file=file))
        self._is_edited = is_edited

    def _read(self) -> tuple[Agreed, bool] | None:
        """Return the settings in quorate.toml and whether the file was edited, or None if it cannot be read."""
        try:
            file, kept = Agreed.of(places.load_settings(self._config)), kept_settings.kept(self._where.state)
        except (places.PlaceError, SettingsError) as error:
            self._tell("warning", "settings", {"advice": str(error)})
            return None
        return file, kept is None or not file.says_the_same(kept)

    async def close(self) -> None:
        self._next_look.cancel()
        if self._tasks:
            await asyncio.wait(set(self._tasks))
