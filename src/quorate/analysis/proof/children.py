"""Runs the simulations of `quorate prove` in parallel, in forked child processes.

Each child starts with a copy of the simulated cluster that has already formed, and its changes do not affect the
parent.
"""

from __future__ import annotations

import gc
import os
import selectors
import signal
import traceback
from collections.abc import Callable, Iterable, Iterator

import msgspec

WorkItem = Callable[[], bytes]
_READ_BYTES = 1 << 16


class ChildProcessFailed(Exception):
    """A child process exited without a result."""


class _Child(msgspec.Struct):
    index: int
    pid: int
    chunks: list[bytes]


def run_forked(work_items: Iterable[WorkItem], jobs: int) -> Iterator[tuple[int, bytes]]:
    """Run each work item in a child process, `jobs` at a time. Yield (index in `work_items`, result) as each finishes.

    Raises `ChildProcessFailed`.
    """
    pending_items = enumerate(work_items)
    gc.collect()
    gc.freeze()  # otherwise the children would copy every page that the collector visits
    with selectors.DefaultSelector() as selector:
        children: dict[int, _Child] = {}
        try:
            for index, work in pending_items:
                _fork(index, work, selector, children)
                while len(children) >= jobs:
                    yield from _collect_finished(selector, children)
            while children:
                yield from _collect_finished(selector, children)
        finally:
            for descriptor, child in children.items():
                os.kill(child.pid, signal.SIGKILL)
                os.waitpid(child.pid, 0)
                os.close(descriptor)
            gc.unfreeze()


def _fork(index: int, work: WorkItem, selector: selectors.BaseSelector, children: dict[int, _Child]) -> None:
    read_fd, write_fd = os.pipe()
    pid = os.fork()
    if pid == 0:
        _run_child(work, write_fd)
    os.close(write_fd)
    children[read_fd] = _Child(index=index, pid=pid, chunks=[])
    selector.register(read_fd, selectors.EVENT_READ)


def _run_child(work: WorkItem, write_fd: int) -> None:
    """Do the work in the child process and write the result. This never returns to the parent's code."""
    exit_code = 1
    try:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        data = work()
        while data:
            data = data[os.write(write_fd, data) :]
        exit_code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(exit_code)


def _collect_finished(selector: selectors.BaseSelector, children: dict[int, _Child]) -> Iterator[tuple[int, bytes]]:
    for key, _ in selector.select():
        descriptor = key.fd
        child = children[descriptor]
        chunk = os.read(descriptor, _READ_BYTES)
        if chunk:
            child.chunks.append(chunk)
            continue
        selector.unregister(descriptor)
        os.close(descriptor)
        del children[descriptor]
        _, status = os.waitpid(child.pid, 0)
        if status:
            raise ChildProcessFailed(f"a child process exited with status {os.waitstatus_to_exitcode(status)}")
        yield child.index, b"".join(child.chunks)
