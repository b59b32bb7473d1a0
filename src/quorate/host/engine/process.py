"""The code that both engine processes share around their main loop: the command line, signals, real-time scheduling and
shutdown.

The engine provides membership and ordered messaging, either with quorate's own protocol (`heartbeat`) or on top of
Corosync (`corosync`).
"""

from __future__ import annotations

import signal
import socket
import sys
from collections.abc import Callable
from typing import Protocol

from quorate.host import places
from quorate.host.log import Log
from quorate.host.process import realtime
from quorate.host.process.spare import WAIT, wait_for_go
from quorate.host.state import last_exit
from quorate.host.state.kept_settings import node_settings
from quorate.model import settings
from quorate.model.return_codes import EXIT_CONFIGURATION


class EngineLoop(Protocol):
    """An engine whose `run_once` runs one iteration of its main loop."""

    def watch_signals(self, wakeup_socket: socket.socket) -> None:
        """Watch the signal wake-up socket, so that a signal interrupts the wait in `run_once` (see
        signal.set_wakeup_fd).
        """

    def run_once(self) -> None: ...


def report_start_failure(error: Exception, log: Log, local_settings: settings.Settings) -> int:
    """Log and record a startup error, and return the exit code."""
    log.write("critical", "cannot-start", {"error": str(error)})
    last_exit.record_reason(places.places(local_settings).run, str(error))
    if local_settings.log_file:  # the user who started the process checks the terminal first
        print(error, file=sys.stderr)
    return EXIT_CONFIGURATION


def run_until_stopped(
    process: EngineLoop,
    log: Log,
    on_ready: Callable[[], None] | None = None,
    on_sighup: Callable[[], None] | None = None,
    warm_up: Callable[[], None] | None = None,
) -> str:
    """Run the engine's loop until SIGTERM or SIGINT arrives, and return the signal's name.

    `on_ready` is called once everything is set up. On SIGHUP, the log is reopened and `on_sighup` is called between two
    iterations. `warm_up` runs the library code that the loop will need, so that those pages can be locked in memory.
    """
    realtime.name_process("quorate-engine")
    stop_signals: list[str] = []
    pending_sighups: list[int] = []
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(
            signal_number, lambda received_signal, _: stop_signals.append(signal.Signals(received_signal).name)
        )
    signal.signal(signal.SIGHUP, lambda received_signal, _: pending_sighups.append(received_signal))
    wakeup_reader, wakeup_writer = socket.socketpair()
    for end in (wakeup_reader, wakeup_writer):
        end.setblocking(False)
    signal.set_wakeup_fd(wakeup_writer.fileno(), warn_on_full_buffer=False)
    process.watch_signals(wakeup_reader)
    for refusal in realtime.become_realtime(warm_up=warm_up):
        log.write("warning", "realtime-refused", {"what": refusal})
    if on_ready is not None:
        on_ready()
    while not stop_signals:
        process.run_once()
        if pending_sighups:
            pending_sighups.clear()
            log.reopen()
            if on_sighup is not None:
                on_sighup()
    return stop_signals[0]


def main(run: Callable[[settings.Settings, bool], int], tolerant_help: str, arguments: list[str] | None) -> int:
    """Parse an engine's command line and call `run`. `tolerant_help` is the help text of `--tolerant` for this engine."""
    import argparse  # The supervisor loads this module too, and would keep argparse in memory for nothing.

    parser = argparse.ArgumentParser(prog="quorate-engine", description="The membership and messaging process.")
    parser.add_argument("--config", help="quorate.toml of the node")
    parser.add_argument("--tolerant", action="store_true", help=tolerant_help)
    parser.add_argument(WAIT, action="store_true", help="start up, but open nothing until SIGUSR1 arrives")
    options = parser.parse_args(arguments)
    if options.wait:
        wait_for_go()
    try:
        local_settings = node_settings(places.config_path(options.config))
    except (places.PlaceError, settings.SettingsError) as error:
        print(error, file=sys.stderr)
        return EXIT_CONFIGURATION
    return run(local_settings, options.tolerant)
