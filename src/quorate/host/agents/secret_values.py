"""Supplies actions with the values of their secret parameters, also while this node's store lacks them."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.base.shortages import TryAgain
from quorate.core import effects as fx
from quorate.host import clock
from quorate.host.disk_threads import read_in_thread
from quorate.host.secret_arrival import ARRIVAL_POLL_SECONDS, ARRIVAL_WAIT_SECONDS
from quorate.host.secrets import SecretError, SecretStore, with_secrets
from quorate.host.timers import Loop, Timer
from quorate.model.ids import MILLISECOND
from quorate.model.secrets import MARK

# These act on a service that may be running, so they must not fail because its secret was deleted or damaged.
_OPERATIONS_ON_RUNNING_SERVICE = frozenset({"monitor", "notify", "demote", "stop"})


class ThreadedSecretStore(SecretStore):
    """The store as an event loop reads it: `get` may also raise TryAgain."""

    def get(self, resource: str, parameter: str) -> str:
        return read_in_thread(super().get, resource, parameter)


class SecretValues:
    """Fills in secrets, and holds back the actions whose secrets may still be on their way."""

    def __init__(self, loop: Loop, store: SecretStore | None) -> None:
        self._loop = loop
        self._store = store
        self._last_values: dict[tuple[str, str], str] = {}  # by resource and parameter, until the resource's stop
        self._timers: dict[str, Timer] = {}  # by the key of the waiting action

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

    def wait(
        self, key: str, resource: str, parameters: Mapping[str, str], timeout_ms: int, resume: Callable[[int], None]
    ) -> None:
        """Call `resume` with what is left of the timeout, once the secrets have arrived or the wait is over.

        The wait takes at most half of the timeout.
        """
        started_at = clock.now()
        limit_ms = min(ARRIVAL_WAIT_SECONDS * 1000, timeout_ms / 2)

        def poll() -> None:
            waited_ms = (clock.now() - started_at) // MILLISECOND
            if waited_ms < limit_ms and not self._are_stored(resource, parameters):
                self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)
                return
            del self._timers[key]
            resume(max(timeout_ms - waited_ms, timeout_ms // 2))

        self._timers[key] = self._loop.call_later(ARRIVAL_POLL_SECONDS, poll)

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
