"""Reports optional parts of the manager daemon (such as alerts or the event recording) that were disabled after an
internal error: in the log, with an alert, and in a node attribute that the status shows.

Each optional part runs behind a guard, which catches its exceptions and disables the part, so that the manager keeps
running. The core (the manager's I/O-free state machine) guards its own code in the same way, and logs a report when it
disables a part.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.core import events
from quorate.host.event_loop.optional_parts import OptionalPartGuards
from quorate.model.messages import protocol
from quorate.model.state import optional_parts
from quorate.model.words.reports import format_report

from .own_attributes import AttributePublisher

_NO_CLIENT = -1  # no client waits for the reply


class DisabledPartsReporter:
    """Tracks which optional parts are disabled, from this process's guards and from the core's reports. Call `check`
    regularly.
    """

    def __init__(
        self,
        guards: OptionalPartGuards,
        post: Callable[[events.Event], None],
        log: Callable[[str, str, dict[str, str]], None],
    ) -> None:
        self._guards, self._post, self._log = guards, post, log
        self._attribute = AttributePublisher(optional_parts.ATTRIBUTE, post, private=True)
        self._has_view = False  # set at the first membership change; nothing is published before it
        guards.on_fault = self._on_fault

    def forget(self) -> None:
        """Publish the attribute again at the next check. This is called after each membership change."""
        self._has_view = True
        self._attribute.forget()

    def check(self) -> None:
        if self._has_view:
            self._attribute.publish(optional_parts.encode_parts(self._guards.list_disabled()))

    def on_report(self, code: str, fields: Mapping[str, str]) -> None:
        """If a log report says that the core has disabled a part, disable that part's I/O code too."""
        for part in optional_parts.decode_parts(fields.get("part")) if code == optional_parts.LOG_CODE else ():
            self._guards[part].is_disabled = True

    def _on_fault(self, part: optional_parts.OptionalPart, error: str, traceback_lines: list[str]) -> None:
        fields = {"part": part, "error": error}
        self._log("error", optional_parts.LOG_CODE, fields)
        for line in traceback_lines:
            self._log("error", "internal-error", {"at": line})
        text = format_report(optional_parts.LOG_CODE, fields, with_unused_fields=False)
        alert = protocol.RaiseAlertRequest(serial=0, kind="configuration", task=optional_parts.LOG_CODE, text=text)
        self._post(events.Asked(client=_NO_CLIENT, uid=0, user="root", request=alert))
