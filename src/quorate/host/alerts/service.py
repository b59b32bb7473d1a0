"""The alert service in the manager process (the node's main cluster daemon).

It executes the alert effects, which are the journal writes and agent runs that the manager's I/O-free core requests. It
also verifies the answer tokens that arrive on the manager's socket. An answer token is a signed decision that an
operator sends back in reply to an alert.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from quorate.core import effects, events
from quorate.core.manager.clients.answers import reply_to_request
from quorate.host import clock
from quorate.host.agents.commands import link_commands
from quorate.host.event_loop.optional_parts import GuardedLoop, OptionalPartGuard, guarded
from quorate.host.event_loop.timers import Loop
from quorate.host.places import Places
from quorate.model import alerts, settings
from quorate.model.alerts import answers
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.messages.reply_codes import RC_ERROR
from quorate.model.state.console import REGISTRY_FILE
from quorate.model.state.optional_parts import format_parts

from .alert_links import Links
from .journal import AlertJournal
from .runner import AlertRunner, AlertSettings

# Pacemaker's exit codes. "foreign": for another cluster; "late": expired.
_RC_BY_TOKEN_ERROR = {"malformed": 64, "forged": 4, "foreign": 4, "late": 124}


class AlertService:
    """Sends alerts and accepts operators' answers, inside the manager process.

    `post` delivers events to the manager. `report` logs a message, and may be called from another thread. `guard` keeps
    an internal error in this service from crashing the manager.
    """

    def __init__(
        self,
        node_settings: settings.Settings,
        paths: Places,
        loop: Loop,
        post: Callable[[events.Event], None],
        report: Callable[[str, str, dict[str, str]], None],
        guard: OptionalPartGuard | None = None,
    ) -> None:
        self.guard = guard or OptionalPartGuard("alerts")
        self._node = node_settings.node
        self._report = report
        self._refusal_logged_at = -SECOND
        self._journal = AlertJournal(paths.run, paths.state_dir, report, self.guard)
        self._links = Links(
            node_settings.cluster,
            Path(node_settings.key_file),
            node_settings.alerts.base,
            paths.console_dir / REGISTRY_FILE,
        )
        alert_settings = AlertSettings(
            run_directory=paths.run,
            node=node_settings.node,
            cluster=node_settings.cluster,
            user=node_settings.alerts.user,
            command_directory=link_commands(paths.run),
            variables={"QUORATE_CONFIG": node_settings.source, "QUORATE_RUN": str(paths.run)},
        )
        self._runner = AlertRunner(GuardedLoop(loop, self.guard), post, alert_settings, self._links, report)

    @guarded(())
    def load(self) -> tuple[alerts.JournalRecord, ...]:
        return self._journal.load()

    @guarded(None)
    def perform(self, effect: effects.JournalAlert | effects.RunAlert) -> None:
        if isinstance(effect, effects.JournalAlert):
            self._journal.store(effect.record, effect.replaces_journal)
        else:
            self._runner.perform(effect)

    def close(self) -> None:
        """Close the journal. Running agents are left to finish. The next manager resends every alert whose delivery is
        not confirmed.
        """
        self._journal.close()

    def screen_event(self, event: events.Event) -> events.Event | effects.AnswerClient:
        """Check an event before the manager sees it, and return either the event to handle or a direct reply to the
        client.

        A valid answer token becomes the request that it stands for. An invalid token, or a query about a token, gets a
        direct reply. If the alert service is disabled, tokens and new alerts are refused. Other events pass unchanged.
        """
        if not isinstance(event, events.Asked):
            return event
        request = event.request
        if isinstance(request, protocol.AnswerGiven | protocol.AnswerQuery):
            return self._read_token(event, request) or self._disabled_reply(event)
        return (
            self._disabled_reply(event)
            if isinstance(request, protocol.RaiseAlertRequest) and self.guard.is_disabled
            else event
        )

    def _disabled_reply(self, event: events.Asked) -> effects.AnswerClient:
        """Return the error reply that says that the alert service is disabled."""
        return reply_to_request(event, rc=RC_ERROR, message=next(format_parts(self._node, ["alerts"])))

    @guarded(None)
    def _read_token(
        self, event: events.Asked, request: protocol.AnswerGiven | protocol.AnswerQuery
    ) -> events.Event | effects.AnswerClient | None:
        try:
            answer = self._links.read(request.token)
        except answers.AnswerError as error:
            if (
                isinstance(request, protocol.AnswerGiven) and clock.now() - self._refusal_logged_at > SECOND
            ):  # rate limit: anonymous clients must not be able to fill the disk
                self._refusal_logged_at = clock.now()
                self._report("warning", "answer-refused", {"code": error.code, "error": str(error)})
            return reply_to_request(
                event, rc=_RC_BY_TOKEN_ERROR[error.code], message=error.localized_message, data={"code": error.code}
            )
        if isinstance(request, protocol.AnswerQuery):
            # "word" is the operator's decision.
            return reply_to_request(event, data={"word": answer.decision, "target": answer.target})
        self._report(
            "notice", "answer-taken", {"word": answer.decision, "target": answer.target, "by": answer.recipient}
        )
        takeover_request = protocol.FailoverDecisionRequest(
            serial=request.serial,
            request=answer.request_id,
            node=answer.target,
            boot_id=answer.boot_id,
            decision=answer.decision,
            decided_by=answer.recipient,
            refuse_repeat=True,
            loss_number=answer.loss_id,
        )
        return events.Asked(client=event.client, uid=0, user=answer.recipient, request=takeover_request)
