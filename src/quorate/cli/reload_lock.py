"""Waits until it is safe to restart this node's engine (its membership and messaging process) for `quorate reload`.

It is safe when the cluster is idle and no other node is reloading. The requests go to the local manager.

The nodes take turns by means of a node attribute, the *reload claim*. A node sets its own claim and then reads all
claims. If it finds a second claim, it withdraws its own and waits. This works because all nodes see attribute changes
in the same order. A claim disappears when its node leaves, so a node that is fenced during a reload does not block the
others.
"""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Callable

from quorate.base import atomic_file
from quorate.base.local_time import local_now
from quorate.diagnosis.doctor import objection_to_reload
from quorate.host import clock, places
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model import settings
from quorate.model.cib import Cib
from quorate.model.cib.handovers import RELOAD_ATTRIBUTE
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.words import in_words

_RETRY_SECONDS = 1.0
_TIMEOUT_SECONDS = 30
_IDLE_WAIT_MS = 5_000
_MANAGER_RESTART_NS = 60 * SECOND  # how long to wait for a restarting manager


def _release_command(node: str) -> str:
    """Return the shell command that deletes a node's reload claim."""
    return f"attrd_updater -D -p -n '{RELOAD_ATTRIBUTE}' -N {node}"


class ReloadLock:
    """A cluster-wide lock that lets one node reload at a time, and only when that is safe.

    `report` is called once with each new reason for waiting.
    """

    def __init__(self, paths: places.Places, node_settings: settings.Settings, report: Callable[[str], None]) -> None:
        self._paths, self._settings, self._report = paths, node_settings, report
        self._members = {node.name for node in node_settings.nodes}
        self._last_wait_reason = ""

    def acquire(self, timeout_s: int) -> None:
        """Wait until a reload is safe, and set the claim. Other nodes then wait until `release` is called.

        Raises TimeoutError with the reason for waiting.
        """
        deadline = clock.now() + timeout_s * SECOND
        while wait_reason := self._wait_reason() or self._try_claim():
            if clock.now() > deadline:
                raise TimeoutError(f"There was no good moment within {timeout_s} s: {wait_reason}")
            if wait_reason != self._last_wait_reason:
                self._last_wait_reason = wait_reason
                self._report(f"Waits: {wait_reason}")
            # a different delay on each node, so that two nodes do not collide again
            time.sleep(_RETRY_SECONDS + 0.1 * self._settings.node_id)

    def force_claim(self) -> None:
        """Set this node's claim, regardless of other nodes."""
        self._set_claim(str(clock.wall()))

    def wait_for_probes(self, *, is_forced: bool) -> None:
        """Wait until the cluster has probed this node's resources, as it does after every manager start.

        A forced reload may happen beside a lost node. The cluster then stays busy until that node is fenced.
        """
        deadline = clock.now() + _MANAGER_RESTART_NS
        while self._busy_reason() and clock.now() < deadline and not (is_forced and self._has_lost_node()):
            time.sleep(_RETRY_SECONDS)

    def _has_lost_node(self) -> bool:
        status = self._send_request(protocol.StatusQuery(serial=1, cib=False))
        return isinstance(status, protocol.StatusReply) and any(node.presence == "lost" for node in status.nodes)

    def release(self) -> None:
        """Delete this node's claim. If that keeps failing, report the command that deletes it manually."""
        deadline = clock.now() + _MANAGER_RESTART_NS
        while not self._set_claim(None):
            if clock.now() > deadline:
                self._report(
                    f"The other nodes cannot be reloaded before this is done: {_release_command(self._settings.node)}"
                )
                return
            time.sleep(_RETRY_SECONDS)

    def _try_claim(self) -> str:
        """Set the claim, and keep it only if no other member has one. Return the reason for failure, or "" on success."""
        self.force_claim()
        reply = self._send_request(protocol.AttributeQuery(serial=1, name=RELOAD_ATTRIBUTE, node=""))
        if not isinstance(reply, protocol.AttributeReply):
            return "the manager of this node does not answer"
        # members only: a remote node could otherwise block all others forever
        claimants = [value.node for value in reply.values if value.node in self._members]
        if claimants == [self._settings.node]:
            return ""
        self._set_claim(None)
        other_claimants = [name for name in claimants if name != self._settings.node]
        if not other_claimants:
            return "this node is not in the cluster"
        return (
            f"{' '.join(other_claimants)} is being reloaded. If that was interrupted, type: "
            f"{'; '.join(map(_release_command, other_claimants))}"
        )

    def _wait_reason(self) -> str:
        """Return the reason why this node should not be reloaded now, or "" if there is none."""
        if reason := self._disk_reason():
            return reason
        status = self._send_request(protocol.StatusQuery(serial=1))
        if not isinstance(status, protocol.StatusReply) or status.cib is None:
            return "this node is not in the cluster yet"
        return (
            in_words(objection_to_reload(Cib.parse(status.cib), status, self._settings, local_now()))
            or self._busy_reason()
        )

    def _disk_reason(self) -> str:
        """Return a reason for waiting if the state disk has failed, and block for as long as it is frozen.

        The running manager outlasts both, but its successor might not start. For a full disk it has a reserve.
        """
        probe = self._paths.state_dir / "write-probe"
        try:
            atomic_file.write(probe, b"", 0o600)
            probe.unlink()
        except OSError as error:
            if error.errno in (errno.EROFS, errno.EIO):
                return f"{self._paths.state_dir} cannot be written ({error.strerror}), so a new manager might not start"
        return ""

    def _busy_reason(self) -> str:
        """Return a reason for waiting if the cluster does not become idle within `_IDLE_WAIT_MS`, and "" if it does."""
        reply = self._send_request(protocol.WaitIdle(serial=1, timeout_ms=_IDLE_WAIT_MS))
        return (
            ""
            if isinstance(reply, protocol.Reply) and reply.rc == 0
            else "the cluster is busy starting, stopping or fencing something"
        )

    def _set_claim(self, value: str | None) -> bool:
        """Set the claim attribute, or delete it if `value` is None. Return whether that succeeded."""
        request_key = f"reload-{os.urandom(8).hex()}"
        reply = self._send_request(
            protocol.AttributeSet(serial=1, request=request_key, name=RELOAD_ATTRIBUTE, value=value, private=True)
        )
        return isinstance(reply, protocol.Reply) and reply.rc == 0

    def _send_request(self, request: protocol.Request) -> protocol.Answer | None:
        try:
            return ask(self._paths.manager_socket, request, _TIMEOUT_SECONDS)
        except NotRunning:
            return None
