"""What `quorate update` asks of the manager (`model/messages/protocol`)."""

from __future__ import annotations

from typing import Literal

import msgspec

from quorate.model.update import Options, Turn

from . import RequestFields


class UpdateChange(RequestFields, frozen=True, kw_only=True, tag="update-change"):
    """A request to plan, begin, resume or abandon an update. `plan`: the nodes of `turns` find out what they would install. `begin`: the
    plan is carried out, in the order of `turns` and with their trials. `run`: the id of a new one; or of the one that is meant, "" for
    whichever there is. `by`: who is behind the user, as with sudo. Reply: rc 103 when the run has just changed, so that it may be asked
    again."""

    request: str
    verb: Literal["plan", "begin", "resume", "abandon"]
    run: str = ""
    by: str = ""
    turns: tuple[Turn, ...] = ()
    options: Options = msgspec.field(default_factory=Options)
