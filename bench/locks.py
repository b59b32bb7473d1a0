"""Measure how many durable lease renewals per second the lock service handles.

Usage: `python -m bench.locks [--clients 8,32] [--seconds 5] [--no-tls]`

The service runs in its own process with its SQLite store on the local disk (/var/tmp), and syncs once per batch of
replies. The clients share another process, and each has a persistent connection on which it renews its own lock, waits
for the reply, and renews again. Only granted renewals count, and each is timed from request to reply. On a busy machine
the last figure, the CPU time per renewal, is more meaningful than the first.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import socket
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

import msgspec

from quorate.arbiter_servers.lock_service import access
from quorate.host.arbiters import tls
from quorate.host.arbiters.http import HttpClient
from quorate.lab.kernel import boottime_ns
from quorate.model import python

PORT = 25480
TTL_MS = 8_000


def certificate(directory: Path) -> list[str]:
    command = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "1",
    ]
    command += ["-keyout", f"{directory}/key", "-out", f"{directory}/crt", "-subj", "/CN=bench"]
    subprocess.run([*command, "-addext", "subjectAltName=IP:127.0.0.1"], check=True, capture_output=True)
    return [f'certificate = "{directory}/crt"', f'key = "{directory}/key"']


def configure(directory: Path, token: str, is_tls: bool) -> Path:
    lines = [f'state_dir = "{directory}/state"', "[listen]", 'address = "127.0.0.1"', f"port = {PORT}"]
    lines += certificate(directory) if is_tls else []
    lines += ["[[clients]]", 'name = "bench"', f'token_sha256 = "{access.token_hash(token)}"', "rate_per_s = 1000000"]
    path = directory / "arbiter.toml"
    path.write_text("\n".join(lines) + "\n")
    return path


async def renew(client: HttpClient, headers: dict[str, str], lock: str, end: int, latencies: list[int]) -> None:
    async def ask(operation: str, token: int) -> int:
        body = {"operation": operation, "ttl_ms": TTL_MS, "token": token}
        answer = await client.ask("POST", f"/v1/locks/{lock}", headers, msgspec.json.encode(body))
        reply = msgspec.json.decode(answer.body)
        if reply.get("outcome") != "granted":
            raise SystemExit(f"{lock}: {answer.status} {reply}")
        return int(reply["token"])

    token = await ask("acquire", 0)
    while True:
        began = boottime_ns()
        if began >= end:
            return
        await ask("renew", token)
        latencies.append(boottime_ns() - began)


async def measure(count: int, seconds: float, token: str, authority: str) -> tuple[list[int], float, str]:
    context = tls.client_context(authority) if authority else None
    url = f"{'https' if authority else 'http'}://127.0.0.1:{PORT}"
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    clients = [HttpClient(url, context) for _ in range(count)]
    for client in clients:
        await client.ask("GET", "/healthz")
    latencies: list[int] = []
    began = boottime_ns()
    end = began + int(seconds * 1e9)
    await asyncio.gather(*(renew(client, headers, f"lock-{n}", end, latencies) for n, client in enumerate(clients)))
    elapsed = (boottime_ns() - began) / 1e9
    metrics = (await clients[0].ask("GET", "/metrics")).body.decode()
    for client in clients:
        client.close()
    return latencies, elapsed, metrics


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def mean(metrics: str, name: str) -> float:
    values = {kind: float(value) for kind, value in re.findall(rf"^{name}_(sum|count) (\S+)$", metrics, re.MULTILINE)}
    return values["sum"] / max(1.0, values["count"])


def await_listening(service: subprocess.Popen[bytes]) -> None:
    end = boottime_ns() + 60 * 10**9
    while service.poll() is None and boottime_ns() < end:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", PORT)) == 0:
                return
        time.sleep(0.05)
    raise SystemExit(f"the lock service does not listen on port {PORT}: is the port in use?")


def run(count: int, seconds: float, is_tls: bool) -> None:
    token = access.new_token()
    with (
        tempfile.TemporaryDirectory(dir="/var/tmp", prefix="bench-locks-") as temporary,
        tempfile.TemporaryDirectory(dir="/run", prefix="bench-locks-") as runtime_directory,
    ):
        directory = Path(temporary)
        path = configure(directory, token, is_tls)
        from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore

        SqliteStore(directory / "state", is_first_use=True).close()
        argv = python.module("quorate.cli.quorate_arbiter", "run", "--config", str(path))
        service = subprocess.Popen(
            argv, stderr=subprocess.DEVNULL, env={**os.environ, "RUNTIME_DIRECTORY": runtime_directory}
        )
        try:
            await_listening(service)
            before = cpu_seconds(service.pid)
            latencies, elapsed, metrics = asyncio.run(
                measure(count, seconds, token, f"{directory}/crt" if is_tls else "")
            )
            cpu_used = cpu_seconds(service.pid) - before
        finally:
            service.terminate()
            service.wait(10)
    ordered = sorted(latencies)
    median, p99 = statistics.median(ordered) / 1e6, ordered[int(len(ordered) * 0.99)] / 1e6
    print(
        f"{count:3} clients, {'TLS' if is_tls else 'no TLS'}: {len(latencies) / elapsed:6.0f} renewals/s; answer {median:.1f} ms (median), "
        f"{p99:.1f} ms (99 %); {mean(metrics, 'quorate_arbiter_batch_requests'):.1f} requests in a group, "
        f"{mean(metrics, 'quorate_arbiter_write_seconds') * 1e3:.2f} ms a write; "
        f"{cpu_used * 1e6 / len(latencies):.0f} us of the service's processor each",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench.locks", description=__doc__)
    parser.add_argument("--clients", default="8,32")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--no-tls", action="store_true")
    options = parser.parse_args()
    print(
        f"SQLite, WAL, synchronous=FULL, {os.cpu_count()} cores, {options.seconds:g} s each; clients in one process, each its own lock"
    )
    for count in options.clients.split(","):
        run(int(count), options.seconds, not options.no_tls)


if __name__ == "__main__":
    main()
