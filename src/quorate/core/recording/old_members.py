"""Lets a replay accept the members that the recording release accepted.

This release refuses a member whose hello states a rule version below the floor (`model/rule_versions`). The release
that made a recording may have had a lower floor, so such hellos are raised to the present one. A hello that the
recording release refused too stays as it is.
"""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.replication.outbox import MessageCodec
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.rule_versions import OLDEST_RULES


class HelloMigration:
    """Migrates the hellos for one manager: those in its checkpoint at once, and those in its events one by one."""

    def __init__(self, manager: Manager, recorded_floor: int) -> None:
        self._accepted_rules = range(recorded_floor, OLDEST_RULES)
        self._codec = MessageCodec()  # A long hello arrives in parts.
        if manager.replication is not None:
            hellos = manager.replication._hellos
            hellos.update({name: self._migrate_hello(hello) for name, hello in hellos.items()})

    def migrate(self, event: ev.Outer) -> ev.Outer:
        """Return the event. If it completes an old hello, it carries the whole of the migrated one instead."""
        if not self._accepted_rules or not isinstance(event, ev.FromEngine):
            return event
        if not isinstance(delivery := event.event, group.MessageDelivered):
            return event
        hello = self._codec.receive(delivery, delivery.view).message
        if not isinstance(hello, entries.Hello) or hello.rules not in self._accepted_rules:
            return event
        payload = entries.encode(delivery.view, self._migrate_hello(hello))
        return msgspec.structs.replace(event, event=msgspec.structs.replace(delivery, payload=payload))

    def _migrate_hello(self, hello: entries.Hello) -> entries.Hello:
        return msgspec.structs.replace(hello, rules=OLDEST_RULES) if hello.rules in self._accepted_rules else hello
