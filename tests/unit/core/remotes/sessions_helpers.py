"""A connected host and remote node, shared by test_sessions.py and other test files."""

from __future__ import annotations

from tests.unit.core.remotes.wire import Far, Near


def connected() -> tuple[Near, Far]:
    far = Far()
    near = Near(far)
    done = near.connection("start", "s")
    assert done is not None and (done.rc, done.output) == (0, "boot-1")
    return near, far
