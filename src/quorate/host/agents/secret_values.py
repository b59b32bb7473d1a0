"""Supplies actions with the values of their secret parameters, also while this node's store lacks them."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.base.shortages import TryAgain
from quorate.core import effects as fx
from quorate.host import clock
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.timers import Loop, Timer
from quorate.host.secrets import ARRIVAL_POLL_SECONDS, ARRIVAL_WAIT_SECONDS, SecretError, SecretStore, with_secrets
from quorate.host.state.secret_exchange import SecretExchange
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.secrets import MARK

# These act on a service that may be running, so they must not fail because its secret was deleted or damaged.
_OPERATIONS_ON_RUNNING_SERVICE = frozenset({"monitor", "notify", "demote", "stop"})
FENCING_WAIT_SECONDS = 2.0  # A failover waits too, and an outdated password costs a fencing only one attempt.


class ThreadedSecretStore(SecretStore):
    """The store as an event loop reads it: `get` may also raise TryAgain."""

    def get(self, resource: str, parameter: str) -> str:
        return read_in_thread(super().get, resource, parameter)


class SecretValues:
    """Fills in secrets, and holds back the actions whose secrets may still be on their way."""

    def __init__(self, loop: Loop, store: SecretStore | None, exchange: SecretExchange) -> None:
        self._exchange = exchange
        self._loop = loop
        self._store = store
        self._last_values: dict[tuple[str, str], str] = {}  # by resource and parameter, until the resource's stop
        self._timers: dict[str, Timer] = {}  # by the key of the waiting action
        self._refused_deletions: dict[str, int] = {}  # by resource: the tombstone for which an action was last refused

    @property
    def waiting_count(self) -> int:
        return len(self._timers)

    def fill_in(self, action: fx.RunAgent) -> dict[str, str]:
        """Return the action's parameters with the values of its secrets. Raises SecretError.

        A stop proceeds without a value that is unavailable, so that nothing keeps running for lack of a password.
        """
        parameters = dict(action.parameters)
        for name in [name for name, value in parameters.items() if value == MARK]:
            key = (action.resource, name)
            try:
                self._last_values[key] = with_secrets(self._store, action.resource, {name: MARK})[name]
            except SecretError:
                has_fallback = key in self._last_values and action.operation in _OPERATIONS_ON_RUNNING_SERVICE
                if not has_fallback and action.operation != "stop":
                    raise
            parameters[name] = (
                self._last_values.pop(key, MARK) if action.operation == "stop" else self._last_values[key]
            )
        return parameters

    def note_deletion(self, resource: str, error: SecretError) -> bool:
        """Return whether this is the resource's first action to find that the secret was deleted.

        It may have been planned before the parameter left the configuration. The next one was not.
        """
        if error.deleted_at in (-1, self._refused_deletions.get(resource)):
            return False
        self._refused_deletions[resource] = error.deleted_at
        return True

    def wait(
        self, key: str, resource: str, parameters: Mapping[str, str], timeout_ms: int, resume: Callable[[int], None]
    ) -> None:
        """Call `resume` with what is left of the timeout, once the secrets have arrived or the wait is over.

        The wait takes at most half of the timeout.
        """
        self._wait_while(lambda: not self._are_stored(resource, parameters), key, timeout_ms, resume)

    def may_be_outdated(self, action: fx.RunAgent | fx.RunFenceAgent) -> bool:
        """Return whether a start, a fencing or a similar action should wait, because this node has just joined.

        A service may be down meanwhile, so the wait is short, and the action then runs with the stored values. A
        fencing in a fence race does not wait, because it would miss its turn.
        """
        if MARK not in action.parameters.values():
            return False
        if isinstance(action, fx.RunFenceAgent):
            return not action.monitor_tries and not action.start_by and self._exchange.awaits_dc(FENCING_WAIT_SECONDS)
        return action.operation not in _OPERATIONS_ON_RUNNING_SERVICE and self._exchange.awaits_dc(ARRIVAL_WAIT_SECONDS)

    def wait_for_current_values(self, action: fx.RunAgent | fx.RunFenceAgent, resume: Callable[[int], None]) -> None:
        """Wait as `wait` does, but for as long as `may_be_outdated` holds."""
        self._wait_while(lambda: self.may_be_outdated(action), action.key, action.timeout_ms, resume)

    def _wait_while(
        self, must_wait: Callable[[], bool], key: str, timeout_ms: int, resume: Callable[[int], None]
    ) -> None:
        started_at = clock.now()
        limit_ms = min(ARRIVAL_WAIT_SECONDS * 1000, timeout_ms / 2)

        def poll() -> None:
            waited_ms = (clock.now() - started_at) // MILLISECOND
            if waited_ms < limit_ms and must_wait():
                self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)
                return
            del self._timers[key]
            resume(max(timeout_ms - waited_ms, timeout_ms // 2))

        self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)

    def needs_exchange(self, action: fx.RunAgent | fx.RunFenceAgent) -> bool:
        """Return whether the action must wait until the other members' secrets have arrived.

        A stored value may be outdated. A node that joins begins with probes and with the checks of fence devices, so
        only these wait for all members, and no failover waits for a newcomer. A stop waits if it has no value at all.
        """
        if MARK not in action.parameters.values():
            return False
        if isinstance(action, fx.RunFenceAgent):
            return action.monitor_tries > 0 and self._exchange.is_pending()
        if action.operation == "stop":
            unknown = {
                name: value
                for name, value in action.parameters.items()
                if (action.resource, name) not in self._last_values
            }
            return self._exchange.is_pending() and not self._are_stored(action.resource, unknown)
        return action.operation == "monitor" and not action.interval_ms and self._exchange.is_pending()

    def wait_for_exchange(
        self, action: fx.RunAgent | fx.RunFenceAgent, resume: Callable[[], None], postpone: Callable[[], None]
    ) -> None:
        """Call `resume` once the exchange is over. After `ARRIVAL_WAIT_SECONDS`, the stored values are enough,
        because no node recovers a resource while its probe waits. Call `postpone` if a missing value may still arrive.
        """
        key, resource = action.key, action.resource if isinstance(action, fx.RunAgent) else action.device
        deadline = clock.now() + ARRIVAL_WAIT_SECONDS * SECOND

        def poll() -> None:
            del self._timers[key]
            if clock.now() < deadline and self._exchange.is_pending():
                self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)
            elif self._exchange.awaits_all_peers() and not self._are_stored(resource, action.parameters):
                postpone()
            else:
                resume()

        self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)

    def forget(self, resource: str) -> None:
        """Forget the values of a resource that does not run here."""
        self._last_values = {key: value for key, value in self._last_values.items() if key[0] != resource}

    def _are_stored(self, resource: str, parameters: Mapping[str, str]) -> bool:
        try:
            with_secrets(self._store, resource, parameters)
        except (SecretError, TryAgain):
            return False
        return True

    def cancel(self, key: str) -> bool:
        """Drop an action that is waiting, and return whether there was one."""
        timer = self._timers.pop(key, None)
        if timer is not None:
            timer.cancel()
        return timer is not None

    def close(self) -> None:
        for key in list(self._timers):
            self.cancel(key)
