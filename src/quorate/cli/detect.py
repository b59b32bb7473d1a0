"""The command `quorate detect`: probes a cluster from outside, once or repeatedly, and reports whether it has a split
brain.

It needs nothing from the cluster, so it works with quorate and with any other cluster software. The exit codes are
those of monitoring plugins: 0 OK, 1 warning, 2 split brain, 3 a probe failed or the configuration file cannot be used.
"""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable, Sequence
from pathlib import Path

import click
import msgspec

from quorate.base import atomic_file
from quorate.detector import report
from quorate.detector.core import (
    ClusterObservation,
    DetectorFinding,
    FindingDebouncer,
    PluginState,
    check_observation,
    worst_state,
)
from quorate.detector.core import config as detector_file
from quorate.detector.probes import Prober
from quorate.detector.programs import ProbeProgramRunner
from quorate.host import clock
from quorate.host.probes import ProbeError
from quorate.model.settings import SettingsError

from .json_output import json_option

_FORMATTERS: dict[str, Callable[[Sequence[DetectorFinding], ClusterObservation], str]] = {
    "text": report.format_text,
    "json": report.format_json,
    "plugin": report.format_plugin_line,
}
_ALARM_TIMEOUT_S = 30.0


class _RoundResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one round of probes: the confirmed findings, those not confirmed yet, and the raw observation."""

    findings: tuple[DetectorFinding, ...]
    unconfirmed_findings: tuple[DetectorFinding, ...]
    observation: ClusterObservation

    @property
    def state(self) -> PluginState:
        return worst_state(self.findings)


@click.command()
@click.option(
    "--config",
    default=detector_file.DETECTOR_FILE_DEFAULT,
    show_default=True,
    help="The file that says which cluster to check (TOML).",
)
@click.option("--watch", is_flag=True, help="Repeat the check, and print only changes.")
@click.option(
    "--output",
    type=click.Choice(sorted(_FORMATTERS)),
    default="text",
    show_default=True,
    help="The format of the output.",
)
@click.option(
    "--metrics", type=click.Path(dir_okay=False), help="Write Prometheus metrics to this file after each check."
)
@click.option("--check", is_flag=True, help="Only say whether the file is valid.")
@click.option("--example", is_flag=True, help="Print an example of the file.")
@json_option
def detect(
    config: str, watch: bool, output: str, metrics: str | None, check: bool, example: bool, as_json: bool
) -> int:
    """Check from outside whether a cluster is split into two parts.

    It works for quorate and for other cluster software."""
    if as_json and (check or example or output == "plugin"):
        raise click.UsageError("--json cannot be combined with --check, --example or --output plugin")
    output = "json" if as_json else output
    if example:
        click.echo(detector_file.EXAMPLE, nl=False)
        return 0
    try:
        detector_config = load_config(Path(config))
    except (SettingsError, OSError) as error:
        click.echo(_format_error(error, config), err=True)
        return int(PluginState.UNKNOWN)
    if check:
        click.echo(
            f"{config}: {len(detector_config.nodes)} nodes, {len(detector_config.addresses)} addresses: can be used"
        )
        return 0
    try:
        return asyncio.run(
            _probe_continuously(detector_config, output, metrics)
            if watch
            else _probe_once(detector_config, output, metrics)
        )
    except KeyboardInterrupt:
        return 130


def load_config(path: Path) -> detector_file.DetectorFile:
    """Read the detector's configuration file. Raises SettingsError, OSError."""
    with open(path, "rb") as file:
        return detector_file.parse(file.read((1 << 20) + 1), str(path))


async def _probe_once(config: detector_file.DetectorFile, output: str, metrics: str | None) -> int:
    """Probe until the findings are confirmed, print them, and return the exit code.

    A finding is confirmed once `config.confirm` rounds have seen it. At most twice that many rounds are run. Findings
    that keep flapping are then reported unconfirmed.
    """
    prober, debouncer = Prober(config), FindingDebouncer(config.confirm)
    for _ in range(2 * config.confirm):
        round_result = await _run_round(prober, debouncer)
        if not debouncer.needs_another_round:
            break
        await asyncio.sleep(config.confirm_pause_ms / 1000)
    round_result = msgspec.structs.replace(
        round_result, findings=round_result.findings + round_result.unconfirmed_findings
    )
    click.echo(_FORMATTERS[output](round_result.findings, round_result.observation))
    _write_metrics(metrics, round_result)
    return int(round_result.state)


async def _probe_continuously(config: detector_file.DetectorFile, output: str, metrics: str | None) -> int:
    """Probe until SIGINT or SIGTERM arrives. Print the findings when they change, and run the alarm program when the
    state changes.
    """
    prober, debouncer = Prober(config), FindingDebouncer(config.confirm)
    printed_keys: object = None
    state = PluginState.OK
    stop_requested = asyncio.Event()
    for signal_number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(signal_number, stop_requested.set)
    while not stop_requested.is_set():
        round_result = await _run_round(prober, debouncer)
        # if there are only unconfirmed findings, the state is not known yet
        if round_result.findings or not round_result.unconfirmed_findings:
            keys = {finding.key for finding in round_result.findings}
            if keys != printed_keys:
                printed_keys = keys
                click.echo(_FORMATTERS[output](round_result.findings, round_result.observation))
            _write_metrics(metrics, round_result)
            if round_result.state is not state and config.alarm:
                await _run_alarm(config.alarm, round_result)
            state = round_result.state
        pause_ms = config.confirm_pause_ms if debouncer.needs_another_round else config.interval_ms
        try:
            async with asyncio.timeout(pause_ms / 1000):
                await stop_requested.wait()
        except TimeoutError:
            continue
    return int(state)


async def _run_round(prober: Prober, debouncer: FindingDebouncer) -> _RoundResult:
    probe_round = await prober.run_round()
    debouncer.add_round(check_observation(probe_round.observation))
    findings = (*debouncer.confirmed_findings, *probe_round.mismatches)
    return _RoundResult(
        findings=findings, unconfirmed_findings=debouncer.unconfirmed_findings, observation=probe_round.observation
    )


async def _run_alarm(argv: Sequence[str], round_result: _RoundResult) -> None:
    state_name = round_result.state.name.lower().replace("_", "-")
    environment = {
        "QUORATE_DETECT_STATE": state_name,
        "QUORATE_DETECT_TEXT": report.format_plugin_line(round_result.findings, round_result.observation),
    }
    try:
        result = await ProbeProgramRunner().run(argv, _ALARM_TIMEOUT_S, environment)
    except ProbeError as error:
        click.echo(f"the alarm program failed: {error}", err=True)
        return
    if result.code:
        click.echo(f"the alarm program failed: {argv[0]}: exit {result.code}", err=True)


def _write_metrics(path: str | None, round_result: _RoundResult) -> None:
    """Write the metrics file atomically, so that a reader sees either the old or the new content."""
    if path is None:
        return
    try:
        metrics = report.format_metrics(round_result.findings, round_result.observation, clock.wall())
        atomic_file.write(Path(path), metrics, 0o644, durable=False, is_masked=True)
    except OSError as error:
        click.echo(f"{path}: the metrics cannot be written: {error.strerror}", err=True)


def _format_error(error: Exception, config: str) -> str:
    if isinstance(error, OSError):
        return f"{config}: cannot be read: {error.strerror}; `quorate detect --example` prints one to begin with"
    return str(error)
