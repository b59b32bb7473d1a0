"""`python -m bench.locks [--clients 8,32] [--seconds 5] [--no-tls]`: how many renewals a second the lock service makes durable.

The service runs as a process of its own with its SQLite store on this machine's disk (/var/tmp), one sync for each group of
answers. The clients are in another process, each with a connection that it keeps: it renews its own lock, waits for the answer,
and renews again. Counted are renewals that were granted; the time of each is from the question to the answer. On a busy machine the
last figure, the processor's time for one renewal, tells more than the first.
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


async def renew(client: HttpClient, headers: dict[str, str], lock: str, end: int, taken: list[int]) -> None:
    async def ask(operation: str, token: int) -> int:
        body = {"operation": operation, "ttl_ms": TTL_MS, "token": token}
        answer = await client.ask("POST", f"/v1/locks/{lock}", headers, msgspec.json.encode(body))
        told = msgspec.json.decode(answer.body)
        if told.get("outcome") != "granted":
            raise SystemExit(f"{lock}: {answer.status} {told}")
        return int(told["token"])

    token = await ask("acquire", 0)
    while True:
        began = boottime_ns()
        if began >= end:
            return
        await ask("renew", token)
        taken.append(boottime_ns() - began)


async def measure(count: int, seconds: float, token: str, authority: str) -> tuple[list[int], float, str]:
    context = tls.client_context(authority) if authority else None
    url = f"{'https' if authority else 'http'}://127.0.0.1:{PORT}"
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    clients = [HttpClient(url, context) for _ in range(count)]
    for client in clients:
        await client.ask("GET", "/healthz")
    taken: list[int] = []
    began = boottime_ns()
    end = began + int(seconds * 1e9)
    await asyncio.gather(*(renew(each, headers, f"lock-{n}", end, taken) for n, each in enumerate(clients)))
    elapsed = (boottime_ns() - began) / 1e9
    page = (await clients[0].ask("GET", "/metrics")).body.decode()
    for client in clients:
        client.close()
    return taken, elapsed, page


def processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def mean(page: str, name: str) -> float:
    values = {kind: float(value) for kind, value in re.findall(rf"^{name}_(sum|count) (\S+)$", page, re.MULTILINE)}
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
        tempfile.TemporaryDirectory(dir="/var/tmp", prefix="bench-locks-") as place,
        tempfile.TemporaryDirectory(dir="/run", prefix="bench-locks-") as beside,
    ):
        directory = Path(place)
        path = configure(directory, token, is_tls)
        from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore

        SqliteStore(directory / "state", is_first_use=True).close()
        argv = python.module("quorate.cli.quorate_arbiter", "run", "--config", str(path))
        service = subprocess.Popen(argv, stderr=subprocess.DEVNULL, env={**os.environ, "RUNTIME_DIRECTORY": beside})
        try:
            await_listening(service)
            before = processor_seconds(service.pid)
            taken, elapsed, page = asyncio.run(measure(count, seconds, token, f"{directory}/crt" if is_tls else ""))
            spent = processor_seconds(service.pid) - before
        finally:
            service.terminate()
            service.wait(10)
    ordered = sorted(taken)
    median, high = statistics.median(ordered) / 1e6, ordered[int(len(ordered) * 0.99)] / 1e6
    print(
        f"{count:3} clients, {'TLS' if is_tls else 'no TLS'}: {len(taken) / elapsed:6.0f} renewals/s; answer {median:.1f} ms (median), "
        f"{high:.1f} ms (99 %); {mean(page, 'quorate_arbiter_batch_requests'):.1f} requests in a group, "
        f"{mean(page, 'quorate_arbiter_write_seconds') * 1e3:.2f} ms a write; "
        f"{spent * 1e6 / len(taken):.0f} us of the service's processor each",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench.locks", description=__doc__)
    parser.add_argument("--clients", default="8,32")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--no-tls", action="store_true")
    chosen = parser.parse_args()
    print(
        f"SQLite, WAL, synchronous=FULL, {os.cpu_count()} cores, {chosen.seconds:g} s each; clients in one process, each its own lock"
    )
    for count in chosen.clients.split(","):
        run(int(count), chosen.seconds, not chosen.no_tls)


if __name__ == "__main__":
    main()
