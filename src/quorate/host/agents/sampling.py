"""Samples the processes of a slow agent action before it times out, to find out what it is waiting for.

A sample is taken at 70 % of the timeout, and again shortly before the end. The sampler is a separate program
(`host/slowness/sampler.py`), which may run until the action times out. A sampler can itself hang on a dead disk; no new
one is started while `HUNG_SAMPLERS_MAX` have not exited. `core/slowness` interprets the samples.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

import quorate
from quorate import _build
from quorate.base.shortages import TryAgain
from quorate.host.event_loop.timers import Loop, Timer
from quorate.model import python
from quorate.model.agents.waits import WaitSample
from quorate.model.encoding.decoding import decoded

from .process import SpawnError, spawn

# Fractions of the timeout. A long timeout gets a first sample at 70 %. A short one gets only the last sample, which is
# taken no earlier than at 60 %.
FIRST_SAMPLE_FRACTION, LAST_SAMPLE_FRACTION = 0.7, 0.6
SAMPLER_TIME_S = 5.0  # The time reserved for a sampler. On a busy machine, Python needs most of it to start.
# The longest that a sampler may run. It is generous, because the sampler may be as starved of CPU time as the action.
SAMPLER_TIME_S_MAX = 30.0
SAMPLED_TIMEOUT_S_MIN = 4.0  # An action with a shorter timeout is not sampled.
WINDOW_S = 1.0  # How long the sampler observes the processes.
_MARGIN_S = 0.2
CONCURRENT_SAMPLERS_MAX = 4
HUNG_SAMPLERS_MAX = 8
_BYTES_MAX = 4 * 1024 * 1024
_READ_BYTES = 64 * 1024
_PROGRAM = (
    "import sys; sys.path.append(sys.argv.pop(1)); from quorate.host.slowness.sampler import main; main(sys.argv[1:])"
)
_SAMPLE_DECODER = msgspec.json.Decoder(WaitSample)


class SampleTarget(msgspec.Struct, frozen=True):
    """The processes to sample."""

    pid: int  # The PID of the action, or of the supervisor process that runs it.
    is_supervised: bool = False  # `pid` is the supervisor process.
    cgroup: str = ""  # The service's cgroup, if known.
    service_pids: tuple[int, ...] = ()  # Empty if unknown.


def sampler_argv(target: SampleTarget, window_s: float) -> list[str]:
    """Return the sampler's command line.

    It needs only the standard library, and starts faster without site packages.
    """
    import_root, window_ms = str(Path(quorate.__file__).parents[1]), str(int(window_s * 1000))
    processes = " ".join(map(str, target.service_pids))
    # "kept" tells the sampler that the PID is the supervisor's.
    supervised_flag = "kept" if target.is_supervised else ""
    return [
        _build.base_interpreter(),
        "-IBS",
        "-c",
        _PROGRAM,
        import_root,
        str(target.pid),
        target.cgroup,
        processes,
        window_ms,
        supervised_flag,
    ]


def decode_sample(output: bytes) -> WaitSample | None:
    """Decode the sampler's output. Return None if it is incomplete or was written by another release."""
    try:
        return decoded(_SAMPLE_DECODER, output)
    except msgspec.MsgspecError:
        return None


class SlowActionSampler:
    """Starts samplers for slow actions when they are due, and passes each sample with its action's key to `on_sample`."""

    def __init__(
        self, loop: Loop, environment: Mapping[str, str], on_sample: Callable[[str, WaitSample], None]
    ) -> None:
        self._loop, self._environment, self._on_sample = loop, python.without_python_variables(environment), on_sample
        self._timers: dict[str, list[Timer]] = {}
        self._key_by_pipe: dict[int, str] = {}  # The output pipes of the running samplers.
        self._unreaped_pids: list[int] = []  # The PIDs of samplers that have not been seen to exit.

    def on_action_started(
        self, key: str, timeout_s: float, get_target: Callable[[], SampleTarget], passed_s: float = 0.0
    ) -> None:
        """Schedule the samples for an action that began `passed_s` ago. `get_target` is called when a sample is due."""
        last_sample_s = max(timeout_s - SAMPLER_TIME_S - _MARGIN_S, timeout_s * LAST_SAMPLE_FRACTION)
        sample_times = (
            [timeout_s * FIRST_SAMPLE_FRACTION, last_sample_s]
            if timeout_s * FIRST_SAMPLE_FRACTION <= last_sample_s - SAMPLER_TIME_S
            else [last_sample_s]
        )
        time_limit_by_delay = {
            delay_s: min(SAMPLER_TIME_S_MAX, timeout_s - delay_s - _MARGIN_S)
            for delay_s in sample_times
            if timeout_s >= SAMPLED_TIMEOUT_S_MIN
        }
        self._timers[key] = [
            self._loop.call_later(delay_s - passed_s, self._start_sampler, key, get_target, limit)
            for delay_s, limit in time_limit_by_delay.items()
        ]

    def on_action_finished(self, key: str) -> None:
        for timer in self._timers.pop(key, ()):
            timer.cancel()

    def _start_sampler(self, key: str, get_target: Callable[[], SampleTarget], limit_s: float) -> None:
        self._reap()
        if len(self._key_by_pipe) >= CONCURRENT_SAMPLERS_MAX or len(self._unreaped_pids) >= HUNG_SAMPLERS_MAX:
            return
        try:
            pid, (output, errors) = spawn(sampler_argv(get_target(), WINDOW_S), self._environment, Path("/"), None)
        except (SpawnError, TryAgain):
            return  # The delay will go unexplained.
        os.close(errors)
        self._unreaped_pids.append(pid)
        self._key_by_pipe[output] = key
        output_buffer = bytearray()
        timeout_timer = self._loop.call_later(limit_s, self._finish_sampler, output, pid, output_buffer)
        self._loop.add_reader(output, self._on_readable, output, pid, output_buffer, timeout_timer)

    def _on_readable(self, pipe: int, pid: int, output_buffer: bytearray, timeout_timer: Timer) -> None:
        with contextlib.suppress(BlockingIOError):
            chunk = os.read(pipe, _READ_BYTES)
            output_buffer += chunk
            if not chunk or output_buffer.endswith(b"\n") or len(output_buffer) > _BYTES_MAX:
                timeout_timer.cancel()
                self._finish_sampler(pipe, pid, output_buffer)

    def _finish_sampler(self, pipe: int, pid: int, output_buffer: bytearray) -> None:
        """Kill a sampler, and deliver its sample if there is one. Even after it has answered, one of its threads may
        still be blocked.
        """
        self._loop.remove_reader(pipe)
        os.close(pipe)
        key = self._key_by_pipe.pop(pipe)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        self._reap()
        if key in self._timers and (sample := decode_sample(bytes(output_buffer))) is not None:
            self._on_sample(key, sample)

    def _reap(self) -> None:
        for pid in list(self._unreaped_pids):
            try:
                has_ended = os.waitpid(pid, os.WNOHANG) != (0, 0)
            except ChildProcessError:
                has_ended = True
            if has_ended:
                self._unreaped_pids.remove(pid)

    def close(self) -> None:
        for key in list(self._timers):
            self.on_action_finished(key)
        for pid in self._unreaped_pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
