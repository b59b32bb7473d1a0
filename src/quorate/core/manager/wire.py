"""What the engine has said of its wires and its keys: for who asks for the status."""

from __future__ import annotations

from quorate.model.engine import group


class Wire:
    """Keeps what the engine has last said of its links and keys. `links` has the last word on each link, by peer and name; `turns` counts
    how often one has come or gone. `status` and `keys` are None until the engine has told them."""

    def __init__(self) -> None:
        self.links: dict[tuple[int, str], group.LinkChanged] = {}
        self.turns = 0
        self.status: group.EngineStatus | None = None
        self.keys: group.KeyState | None = None

    def note(self, event: group.LinkChanged | group.EngineStatus | group.KeyState) -> None:
        match event:
            case group.LinkChanged():
                self.links[(event.peer, event.link)] = event
                self.turns += 1
            case group.EngineStatus():
                self.status = event
            case group.KeyState():
                self.keys = event
