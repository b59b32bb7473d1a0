"""Arbiter driver for the quorum disk, a shared disk that helps to decide whether a partition may run resources. The
driver forwards each request (`Question`) to this node's disk process over a local socket.

The disk process owns the node's slot on the disk and does all reads and writes (`host/disk/service`). It answers every
request within 90 % of `timeout_ms`. A timeout in this driver therefore means that the process is missing or hangs, and
gives the verdict SILENT (no answer).

If a pending settings change adds a disk (`host/disk/disks_being_added`), its disk process is started when the disk is
first queried, and the driver waits for it.
"""

from __future__ import annotations

import asyncio

import msgspec

from quorate.base import frames
from quorate.host.arbiters import Surroundings, silent_answer
from quorate.host.disk import disks_being_added
from quorate.host.disk.endpoint import FRAME_BYTES_MAX, socket_of
from quorate.model.arbiters import CHECK_KEY, COMING, Arbiter, ArbiterAnswer, Question, Verdict
from quorate.model.encoding.untrusted import decode_msgpack

_RETRY_SECONDS = 0.1
_SETTINGS_CHANGE_SECONDS = 0.5  # a settings change completes within this time, unless a node is lost


class Driver:
    """A single connection to the disk process, opened on demand and reopened after a failure.

    Answers may arrive out of order, and are matched to questions by their key.
    """

    def __init__(self, arbiter: Arbiter, local_node: Surroundings) -> None:
        if not arbiter.options.get("device"):
            raise ValueError(f'arbiter {arbiter.name}: has no device; write device = "/dev/..." under its options')
        self._arbiter = arbiter
        self._run_dir = local_node.run_dir
        self._socket_path = socket_of(local_node.run_dir, arbiter.name)
        self._writer: asyncio.StreamWriter | None = None
        self._reader_task: asyncio.Task[None] | None = None
        self._pending_answers: dict[int, asyncio.Future[ArbiterAnswer]] = {}
        self._connect_lock = asyncio.Lock()

    async def ask(self, question: Question) -> ArbiterAnswer:
        if question.key == CHECK_KEY and self._pending_answers:  # The disk process would drop that request for it.
            return silent_answer(question, "another request is in flight")
        future: asyncio.Future[ArbiterAnswer] = asyncio.get_running_loop().create_future()
        previous_future = self._pending_answers.get(question.key)
        if previous_future is not None and not previous_future.done():
            previous_future.set_result(silent_answer(question, "it was asked again"))
        self._pending_answers[question.key] = future
        try:
            async with asyncio.timeout(self._arbiter.timeout_ms / 1000):
                await (
                    # `COMING` is the name suffix of a disk that is being added.
                    self._send_when_listening(question) if self._arbiter.name.endswith(COMING) else self._send(question)
                )
                return await future
        except TimeoutError:
            return silent_answer(question, f"the disk process has not answered within {self._arbiter.timeout_ms} ms")
        except OSError as error:
            return silent_answer(question, f"the disk process is not running ({error.strerror or error})")
        finally:
            if self._pending_answers.get(question.key) is future:
                del self._pending_answers[question.key]

    async def close(self) -> None:
        self._disconnect("the node is being stopped")
        if self._reader_task is not None:
            self._reader_task.cancel()
            await asyncio.gather(self._reader_task, return_exceptions=True)

    async def _send_when_listening(self, question: Question) -> None:
        """Send a question to a disk that is being added. Retry until its disk process listens. If that takes long, ask
        for the process to be started.
        """
        asked_at = asyncio.get_running_loop().time()
        while True:
            try:
                return await self._send(question)
            except (FileNotFoundError, ConnectionError):
                if asyncio.get_running_loop().time() - asked_at >= _SETTINGS_CHANGE_SECONDS:
                    # This makes the node's parent process start the disk process.
                    disks_being_added.note(self._run_dir, self._arbiter)
                await asyncio.sleep(_RETRY_SECONDS)

    async def _send(self, question: Question) -> None:
        async with self._connect_lock:
            if self._writer is None:
                reader, self._writer = await asyncio.open_unix_connection(str(self._socket_path))
                self._reader_task = asyncio.ensure_future(self._read_answers(reader))
            writer = self._writer
        writer.write(frames.frame(msgspec.msgpack.encode(question)))
        await writer.drain()

    async def _read_answers(self, reader: asyncio.StreamReader) -> None:
        cause = "the disk process closed the connection"
        frame_reader = frames.FrameReader(FRAME_BYTES_MAX)
        try:
            while data := await reader.read(FRAME_BYTES_MAX):
                for frame in frame_reader.feed(data):
                    self._on_answer(decode_msgpack(frame, ArbiterAnswer))
        except (OSError, frames.FrameTooLong, msgspec.MsgspecError) as error:
            cause = f"the disk process cannot be understood: {error}"
        self._disconnect(cause)

    def _on_answer(self, answer: ArbiterAnswer) -> None:
        future = self._pending_answers.get(answer.key)
        if future is not None and not future.done():
            future.set_result(answer)

    def _disconnect(self, cause: str) -> None:
        """Close the connection to the disk process, and answer all pending questions with SILENT. The next question
        reconnects.
        """
        if self._writer is not None:
            self._writer.close()
            self._writer = None
        for key, future in self._pending_answers.items():
            if not future.done():
                future.set_result(
                    ArbiterAnswer(arbiter=self._arbiter.name, key=key, verdict=Verdict.SILENT, detail=cause)
                )
