"""Collects one node's part of a diagnostic report, for `crm_report`. Secrets are masked before anything leaves the
node.

A report holds logs, the CIB, command output, scheduler inputs and recordings (files from which the node's behaviour can
be replayed). Every part has a size limit. A part that cannot be collected is replaced by a note that says why, so
nothing is silently missing from a report. Collecting runs no agents and changes nothing.
"""

from __future__ import annotations

import bz2
import os
import platform
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime
from functools import cache, partial
from pathlib import Path

import msgspec

from quorate._version import FULL_VERSION
from quorate.model import python
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.files.saved_text import text_of
from quorate.model.files.toml import values_of
from quorate.model.ids import SECOND
from quorate.model.masking.agent_output import mask_agent_output
from quorate.model.masking.masks import SecretMasker
from quorate.model.messages import peer_requests
from quorate.model.state.history import DIRECTORY as HISTORY
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits
from quorate.tools.history.stored_incidents import load_incidents

from ..client import CONFIG_BYTES_MAX, RUN_DIR_DEFAULT
from ..failure import CommandFailed
from ..invocation import CommandExecutor, capturing_invocation
from .journal_lines import JOURNALCTL_OPTIONS, format_journal_line
from .logged_secrets import load_logged_secrets

LOG_BYTES_MAX = 6 * 1024 * 1024  # per log; the newest bytes are kept
SCHEDULER_INPUTS_TOTAL_BYTES_MAX = 4 * 1024 * 1024  # total size of the scheduler inputs, compressed
SCHEDULER_INPUT_BYTES_MAX = 64 * 1024 * 1024  # size of one scheduler input, uncompressed
PROGRAM_TIMEOUT_SECONDS = 15.0
RECORDINGS_TIMEOUT_SECONDS = 80.0
STATE_DIR_DEFAULT = "/var/lib/quorate"
SYSTEMD_UNIT = "quorate.service"
MASKED_NAMES_FILE = "masked.txt"
_TIMESTAMP = lazy_pattern(r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:[.,](\d{1,6}))?(Z|[+-]\d\d:?\d\d)?")
_COMMANDS: Mapping[str, tuple[str, ...]] = {  # file name -> the quorate command whose output it holds
    "crm_mon.txt": ("crm_mon", "-1", "-rnAfotV"),
    "crm_verify.txt": ("crm_verify", "-L", "-V"),
    "fencing.txt": ("stonith_admin", "--history", "*", "--verbose"),
    "members.txt": ("crm_node", "-l"),
}
_PROGRAMS: Mapping[str, tuple[str, ...]] = {  # file name -> the external program whose output it holds
    "addresses.txt": ("ip", "-details", "address"),
    "processes.txt": ("ps", "-eo", "pid,ppid,rtprio,ni,rss,etime,comm"),
    "disks.txt": ("df", "-h"),
}


def collect_node_report(
    config_path: str, request: peer_requests.CollectFilesRequest, execute: CommandExecutor
) -> dict[str, bytes]:
    """Return the requested parts of the report as file name -> masked content.

    `config_path` is the path of the node's quorate.toml. Raises masks.MaskError.
    """
    masker = SecretMasker(request.mask_patterns)
    node = _LocalNode(config_path)
    files: dict[str, bytes] = {}
    load_secrets = cache(partial(load_logged_secrets, Path(node.state_dir), request.since, request.until))
    for name, content in _collect_text_parts(node, request, execute):
        if name.endswith(".xml"):
            files[name] = masker.mask_xml(content.encode())
        else:
            secrets = load_secrets() if name.startswith("log") else ()
            files[name] = mask_agent_output(content, secrets, masker.mask_text).encode()
    if _is_requested("pengine/", request):
        files.update(_collect_scheduler_inputs(node, request, masker))
    if _is_requested("recording/", request):
        files.update(_collect_recordings(node, request, masker))
    if _is_requested(MASKED_NAMES_FILE, request):
        files[MASKED_NAMES_FILE] = "".join(
            f"{name} {number}\n" for name, number in sorted(masker.counts.items())
        ).encode()
    return files


def masked_counts_by_name(parts: Mapping[str, bytes]) -> Counter[str] | None:
    """Return how many values a node masked in the parts that it sent, by name, or None if it did not report that."""
    if MASKED_NAMES_FILE not in parts:
        return None
    rows = [line.rpartition(" ") for line in parts[MASKED_NAMES_FILE].decode(errors="replace").splitlines()]
    return Counter({name: parse_digits(number) for name, _, number in rows if number.isdecimal()})


class _LocalNode:
    """This node's name, directories and log file, as set in its quorate.toml."""

    def __init__(self, config_path: str) -> None:
        self.config_path = config_path
        self.config_text = ""
        settings: dict[str, object] = {}
        try:
            with open(config_path, "rb") as file:
                self.config_text = text_of(file.read(CONFIG_BYTES_MAX))
            settings = values_of(self.config_text)
        except (OSError, ValueError) as error:  # a report must also work on a broken node
            self.config_text = f"{config_path}: {error}\n"
        self.state_dir = str(settings.get("state_dir") or STATE_DIR_DEFAULT)
        self.log_file = str(settings.get("log_file") or "")
        self.run_dir = os.environ.get("QUORATE_RUN") or str(settings.get("run_dir") or RUN_DIR_DEFAULT)
        self.name = str(settings.get("node") or platform.node())


def local_node_name(config_path: str) -> str:
    """Return this node's name according to its settings."""
    return _LocalNode(config_path).name


def _is_requested(name: str, request: peer_requests.CollectFilesRequest) -> bool:
    return not request.name_prefixes or name.startswith(request.name_prefixes)


def _collect_text_parts(
    node: _LocalNode, request: peer_requests.CollectFilesRequest, execute: CommandExecutor
) -> Iterator[tuple[str, str]]:
    """Yield the name and text of each requested part, except scheduler inputs and recordings. The caller must mask the
    text.
    """
    collectors: dict[str, Callable[[], str]] = {
        "log.txt": lambda: read_log(node.log_file, request.since, request.until),
        **{
            "logs/" + path.strip("/").replace("/", "_"): partial(_read_log_file, path, request.since, request.until)
            for path in request.logs
        },
        "cib.xml": lambda: _query_cib(node, execute),
        "changes.txt": lambda: _format_changes(node, request),
        "incidents.json": lambda: _format_incidents(node, request),
        "quorate.toml": lambda: node.config_text,
        "system.txt": lambda: _format_system_info(node),
        **{name: partial(_run_command, node, command, execute) for name, command in _COMMANDS.items()},
        **{name: partial(_run_program, argv) for name, argv in _PROGRAMS.items()},
    }
    for name, collect_part in collectors.items():
        if _is_requested(name, request):
            yield name, collect_part()


def _run_command(node: _LocalNode, command: tuple[str, ...], execute: CommandExecutor) -> str:
    """Run one of quorate's own commands in this process and return its output."""
    call, out, err = capturing_invocation(
        *command, environ={"QUORATE_RUN": node.run_dir, "QUORATE_CONFIG": node.config_path, "LC_ALL": "C"}
    )
    code = execute(call)
    return out.getvalue() + err.getvalue() + (f"(exit code {code})\n" if code else "")


def _query_cib(node: _LocalNode, execute: CommandExecutor) -> str:
    """Return the CIB as `cibadmin -Q` prints it. If that fails, return an empty CIB with the error in a comment."""
    call, out, err = capturing_invocation(
        "cibadmin", "-Q", environ={"QUORATE_RUN": node.run_dir, "QUORATE_CONFIG": node.config_path}
    )
    if execute(call) == 0:
        return out.getvalue()
    return f"<!-- {err.getvalue().strip().replace('--', '- -')} -->\n<cib/>"


def _format_changes(node: _LocalNode, request: peer_requests.CollectFilesRequest) -> str:
    """Return the configuration changes in the requested period, with their authors."""
    # `book` is the reader of the configuration history
    from quorate.tools.history import reader as book
    from quorate.tools.history import text

    try:
        lines = text.format_period(
            book.ConfigurationHistory(Path(node.state_dir) / HISTORY), request.since, request.until
        )
    except CommandFailed as failure:
        return f"{failure.message}\n"
    return "".join(f"{line}\n" for line in lines)


def _format_incidents(node: _LocalNode, request: peer_requests.CollectFilesRequest) -> str:
    """Return the stored incidents of the requested period. It is text, so that the report's masks apply."""
    try:
        incidents = load_incidents(Path(node.state_dir))
    except OSError as error:
        return f"{error}\n"
    selected = incidents and [
        incident
        for incident in incidents
        if incident.started_at // SECOND <= request.until
        and (incident.ended_at is None or incident.ended_at // SECOND >= request.since)
    ]
    return msgspec.json.format(msgspec.json.encode(selected)).decode() + "\n"


def _run_program(argv: tuple[str, ...]) -> str:
    path = shutil.which(argv[0])
    if path is None:
        return f"{argv[0]} is not installed\n"
    try:
        process = subprocess.run(
            [path, *argv[1:]],
            capture_output=True,
            text=True,
            errors="replace",
            timeout=PROGRAM_TIMEOUT_SECONDS,
            check=False,
            stdin=subprocess.DEVNULL,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"{' '.join(argv)}: {error}\n"
    return process.stdout + process.stderr


def _format_system_info(node: _LocalNode) -> str:
    with open("/proc/uptime", encoding="ascii", errors="replace") as file:
        uptime = file.read().split()[0]
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    release = "\n".join(f"{key}={value}" for key, value in platform.freedesktop_os_release().items() if "NAME" in key)
    return (
        f"node: {node.name}\nquorate: {FULL_VERSION}\nPython: {sys.version.split()[0]}\nkernel: {platform.release()} "
        f"{platform.machine()}\nuptime: {uptime} s\ntime: {now}\n{release}\n\n"
        + _run_program(("dpkg-query", "-W", "resource-agents", "fence-agents", "corosync", "pacemaker", "libqb100"))
    )


def _collect_scheduler_inputs(
    node: _LocalNode, request: peer_requests.CollectFilesRequest, masker: SecretMasker
) -> Iterator[tuple[str, bytes]]:
    """Yield the masked scheduler inputs of the requested period, newest first, until the size limit is reached."""
    directory = os.path.join(node.state_dir, "pengine")
    try:
        entries = [entry for entry in os.scandir(directory) if entry.name.startswith("pe-")]
    except FileNotFoundError:
        return
    bytes_left = SCHEDULER_INPUTS_TOTAL_BYTES_MAX
    for entry in sorted(entries, key=lambda input_file: input_file.stat().st_mtime_ns, reverse=True):
        modified_at = entry.stat().st_mtime
        if not request.since <= modified_at <= request.until + 1:
            continue
        with open(entry.path, "rb") as file:
            data = file.read(SCHEDULER_INPUT_BYTES_MAX)
        if entry.name.endswith(".bz2"):
            try:
                data = bz2.BZ2Decompressor().decompress(data, SCHEDULER_INPUT_BYTES_MAX)
            except OSError:
                yield (
                    f"pengine/{entry.name}.DAMAGED",
                    b"This file cannot be decompressed; the original is on the node.\n",
                )
                continue
        compressed_input = bz2.compress(masker.mask_xml(data))
        bytes_left -= len(compressed_input)
        if bytes_left < 0:
            yield (
                "pengine/LEFT_OUT",
                b"This period has more scheduler inputs than fit into a report; they are on the node.\n",
            )
            return
        yield "pengine/" + entry.name.removesuffix(".bz2") + ".bz2", compressed_input


def _collect_recordings(
    node: _LocalNode, request: peer_requests.CollectFilesRequest, masker: SecretMasker
) -> dict[str, bytes]:
    """Collect the recordings in a child process, because masking them can take long and this process has other requests
    to serve.
    """
    encoded_request = msgspec.msgpack.encode((node.state_dir, request.since, request.until, request.mask_patterns))
    try:
        process = subprocess.run(
            python.module("quorate.tools.report.recordings"),
            input=encoded_request,
            capture_output=True,
            timeout=RECORDINGS_TIMEOUT_SECONDS,
            check=True,
        )
        files, counts = decode_msgpack(process.stdout, tuple[dict[str, bytes], dict[str, int]])
    except subprocess.TimeoutExpired:
        return {
            "recording/LEFT_OUT": f"It took more than {RECORDINGS_TIMEOUT_SECONDS:g} s; make a report for a shorter period.\n".encode()
        }
    except (OSError, subprocess.CalledProcessError, msgspec.MsgspecError) as error:
        error_output = getattr(error, "stderr", b"") or str(error).encode()
        return {"recording/LEFT_OUT": masker.mask_text(error_output.decode(errors="replace")).encode()}
    masker.counts |= Counter(counts)
    return files


def read_log(path: str, since: int, until: int) -> str:
    """Return the node's log for a period: from its log file, or else from the systemd journal, or else a note that
    there is none.
    """
    if path:
        return _read_log_file(path, since, until)
    if shutil.which("journalctl") is None or not os.path.isdir("/run/systemd/system"):
        return "This node writes its log to standard error, and there is no journal: set log_file in quorate.toml\n"
    period = ("--since", f"@{since}", "--until", f"@{until}")
    output = _run_program(("journalctl", "-u", SYSTEMD_UNIT, *JOURNALCTL_OPTIONS, "--no-pager", *period))
    return "".join(f"{format_journal_line(line)}\n" for line in output.split("\n") if line)


def _read_log_file(path: str, since: int, until: int) -> str:
    try:
        with open(path, "rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - LOG_BYTES_MAX))
            data = file.read(LOG_BYTES_MAX)
    except OSError as error:
        return f"{path}: {error.strerror}\n"
    lines = data.decode(errors="replace").splitlines(keepends=True)
    is_truncated = size > LOG_BYTES_MAX
    excerpt = "".join(lines_between(lines[1:] if is_truncated else lines, since, until))
    return (
        f"({path} has {size} bytes: what is older than the last {LOG_BYTES_MAX} was not read)\n{excerpt}"
        if is_truncated
        else excerpt
    )


def lines_between(lines: list[str], since: int, until: int) -> Iterator[str]:
    """Yield the lines logged in a period. A line without a timestamp belongs to the line before it."""
    is_in_period = False
    for line in lines:
        timestamp = line_timestamp(line)
        if timestamp is not None:
            is_in_period = since <= timestamp <= until
        if is_in_period:
            yield line


def line_timestamp(line: str) -> float | None:
    """Return the timestamp at the start of a line in Unix seconds (UTC if it names no zone), or None if there is none."""
    match = _TIMESTAMP.match(line)
    if match is None:
        return None
    zone = match[4] or "Z"
    try:
        logged_at = datetime.fromisoformat(f"{match[1]}T{match[2]}{'+00:00' if zone == 'Z' else zone}")
    except ValueError:
        return None
    return logged_at.timestamp() + float(f"0.{match[3] or 0}")


def merge_logs(logs: Mapping[str, str]) -> list[tuple[float, str, str]]:
    """Merge the logs of all nodes into one list of (Unix seconds, node, line), sorted by time and then by node.

    A line without a timestamp stays after the line before it.
    """
    merged: list[tuple[float, str, int, str]] = []
    for node, text in logs.items():
        last_timestamp = 0.0
        for number, line in enumerate(text.splitlines()):
            last_timestamp = line_timestamp(line) or last_timestamp
            merged.append((last_timestamp, node, number, line))
    return [(timestamp, node, line) for timestamp, node, _, line in sorted(merged)]
