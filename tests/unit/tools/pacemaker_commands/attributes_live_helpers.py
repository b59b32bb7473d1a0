"""Helpers that run commands against a `FakeManager`, shared by test_attributes_live.py and other test files."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from quorate.base import frames
from quorate.model.messages import peer_requests
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.fake_manager import FakeManager
from tests.waiting import PATIENCE_SECONDS


def run(manager: FakeManager, *words: str, **environ: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(*words, environ={"QUORATE_RUN": manager.directory, **environ})
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@contextmanager
def peer_service(
    manager: FakeManager, answer: peer_requests.NodeAnswer | None = None
) -> Iterator[list[peer_requests.PeerRequest]]:
    """Run a fake peer RPC service in which every node gives `answer`, or succeeds. Yield the requests it receives."""
    requests: list[peer_requests.PeerRequest] = []

    def serve() -> None:
        with suppress(OSError):  # the listener was shut down
            while True:
                with listener.accept()[0] as connection:
                    request = peer_requests.decode_request(frames.receive(connection, peer_requests.FRAME_BYTES_MAX))
                    requests.append(request)
                    answers = dict.fromkeys(request.nodes or (), answer or peer_requests.NodeAnswer())
                    connection.sendall(frames.frame(peer_requests.encode(peer_requests.PeerAnswers(answers=answers))))

    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(os.path.join(manager.directory, peer_requests.SOCKET_NAME))
        listener.listen()
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield requests
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join(PATIENCE_SECONDS)
