"""Run Debian's Prometheus on loopback to scrape a test's pages. Each cluster is a job and each node an instance."""

from __future__ import annotations

import http.server
import json
import re
import shutil
import subprocess
import threading
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.waiting import PATIENCE_SECONDS, until

SERVER, TOOL = shutil.which("prometheus"), shutil.which("promtool")
HIDDEN_LABELS = ("__name__", "instance", "job")
MISSING = "Debian's package prometheus is not installed"
CONFIGURATION = {"global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"}}


class _Pages(http.server.ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, pages: Mapping[str, bytes]) -> None:
        super().__init__(("127.0.0.1", 0), _Talk)
        self.pages = pages


class _Talk(http.server.BaseHTTPRequestHandler):
    server: _Pages

    def do_GET(self) -> None:
        page = self.server.pages.get(self.path)
        self.send_response(404 if page is None else 200)
        self.send_header("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
        self.send_header("Content-Length", str(len(page or b"")))
        self.end_headers()
        self.wfile.write(page or b"")

    def log_message(self, format: str, *args: object) -> None:
        """Suppress the request log."""


def fetch(url: str) -> str:
    with urllib.request.urlopen(url, timeout=PATIENCE_SECONDS) as answer:
        return str(answer.read(), "utf-8")


class Prometheus:
    """A client for the Prometheus API.

    `fetch` reads a URL, and can be replaced if the server is in another network. Queries are evaluated at the time
    `asked_at`, or now if it is empty.
    """

    def __init__(self, url: str, fetch: Callable[[str], str] = fetch) -> None:
        self.url = url
        self.asked_at = ""
        self._fetch = fetch

    def get(self, path: str, **parameters: str) -> Any:
        if path == "query" and self.asked_at:
            parameters["time"] = self.asked_at
        return json.loads(self._fetch(f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"))["data"]

    def ask(self, query: str, job: str) -> dict[str, float]:
        """Return the query's values for one job, including series without a job.

        The key of each value consists of its label values, sorted by label name.
        """
        values = {}
        for row in self.get("query", query=query.replace('instance="', f'job="{job}",instance="'))["result"]:
            if row["metric"].get("job", job) != job:
                continue
            labels = sorted((name, value) for name, value in row["metric"].items() if name not in HIDDEN_LABELS)
            values[" ".join(value or "-" for _, value in labels)] = float(row["value"][1])
        return values


@contextmanager
def prometheus(
    place: Path, targets: Mapping[tuple[str, str], bytes], rules: tuple[Path, ...] = ()
) -> Iterator[Prometheus]:
    """Start Prometheus and wait until it has scraped all `targets`, which map (job, instance) to a page.

    Queries are evaluated at that moment. On a busy machine a later scrape may time out, which marks the values stale.
    """
    pages = {f"/{job}/{instance}": page for (job, instance), page in targets.items()}
    with _Pages(pages) as server:
        thread = threading.Thread(target=server.serve_forever, daemon=True)
        thread.start()
        address = f"127.0.0.1:{server.server_address[1]}"
        jobs = [
            {
                "job_name": job,
                "static_configs": [
                    {"targets": [address], "labels": {"instance": instance, "__metrics_path__": f"/{job}/{instance}"}}
                    for other, instance in targets
                    if other == job
                ],
            }
            for job in dict.fromkeys(job for job, _ in targets)
        ]
        (place / "prometheus.yml").write_text(
            json.dumps(CONFIGURATION | {"scrape_configs": jobs, "rule_files": list(map(str, rules))})
        )
        try:
            with _running(place) as client:
                client.asked_at = until(
                    lambda: _all_up_at(client, len(targets)), lambda: client.get("targets"), pause=0.2
                )
                yield client
        finally:
            server.shutdown()
            thread.join(PATIENCE_SECONDS)


def _all_up_at(found: Prometheus, number: int) -> str:
    """Return the current timestamp if `number` targets are up, or else ""."""
    rows = found.get("query", query="up")["result"]
    return str(rows[0]["value"][0]) if sum(float(row["value"][1]) for row in rows) == number else ""


@contextmanager
def _running(place: Path) -> Iterator[Prometheus]:
    assert SERVER is not None
    log = place / "log"
    with open(log, "wb") as output:
        process = subprocess.Popen(
            [
                SERVER,
                "--config.file",
                place / "prometheus.yml",
                "--storage.tsdb.path",
                place / "data",
                "--web.listen-address",
                "127.0.0.1:0",
            ],
            stdout=output,
            stderr=output,
        )
    try:
        yield Prometheus(until(lambda: _address(log), "Prometheus listens"))
    finally:
        process.terminate()
        process.wait(PATIENCE_SECONDS)


def _address(log: Path) -> str:
    """Return the server's URL, with the port that the kernel chose, or "" if it is not ready yet."""
    log_text = log.read_text()
    match = re.search(r'msg="Listening on" address=(\S+)', log_text)
    return f"http://{match[1]}" if match and "Server is ready" in log_text else ""
