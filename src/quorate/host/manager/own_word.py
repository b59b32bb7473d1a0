"""What a manager lets the cluster know of its own node: a transient attribute that everybody counts with.

Said when it changes, once after each start, and after each change of the view: what a former manager has said is not known, and who was
away from the others has been forgotten by them. The core keeps what it is told until it can be logged.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Protocol

from quorate.core import events
from quorate.model.messages import protocol

_NOBODY = -1  # no client waits for the answer
_UNSAID = ""


class Look(Protocol):
    """Looks at something on this node and tells the cluster."""

    def forget(self) -> None:
        """What it has said may be lost."""


class OwnWord:
    """A transient attribute in which this node says something of itself. `name`: of the attribute. `post` takes the event that sets it.
    `private`: it is not in the CIB, and changes no plan."""

    def __init__(self, name: str, post: Callable[[events.Event], None], *, private: bool = False) -> None:
        self._name = name
        self._post = post
        self._private = private
        self._said: str | None = _UNSAID

    def forget(self) -> None:
        """Forget what was said. It may have been lost: what is said next is said in any case."""
        self._said = _UNSAID

    def say(self, value: str | None) -> None:
        """Set the attribute if its value is new. None: there is nothing to say."""
        if self._said == value:
            return
        self._said = value
        request = f"{self._name.lstrip('#')}-{os.getpid()}-{os.urandom(6).hex()}"
        said = protocol.AttributeSet(serial=0, request=request, name=self._name, value=value, private=self._private, wait=False)
        self._post(events.Asked(client=_NOBODY, uid=0, user="root", request=said))
