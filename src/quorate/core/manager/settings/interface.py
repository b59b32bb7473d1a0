"""The protocols through which other parts of the manager hold the settings tracker (see `core/parts`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.model.sentences import Sentence
from quorate.model.settings.agreed import AgreedSettings


class SettingsView(Protocol):
    """What other parts may read of `SettingsTracker`."""

    @property
    def agreed(self) -> AgreedSettings | None: ...
    @property
    def proposal(self) -> AgreedSettings | None: ...
    @property
    def running_engine(self) -> str: ...
    @property
    def engine_change_until(self) -> int: ...
    def banners(self) -> Sequence[Sentence]: ...


class SettingsForClients(SettingsView, Protocol):
    """Clients' requests about the settings are passed on."""

    def on_request(self, event: ev.Asked, now: int) -> list[ManagerOutput]: ...
    def on_client_disconnected(self, client: int) -> None: ...
