"""Runs the distribution's etcd for a test."""

from __future__ import annotations

import subprocess
from pathlib import Path

from quorate.arbiter_servers.lock_service.config import EtcdConfig
from quorate.arbiter_servers.lock_service.etcd_store import EtcdStore
from quorate.arbiter_servers.lock_service.store import StoreError
from tests.ports import free_port
from tests.waiting import until


class EtcdProcess:
    """A one-member etcd on the loopback interface."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.data = directory / "data"
        self.url, self._peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))

    def start(self) -> None:
        """Start etcd, and wait until it answers."""
        argv = ["etcd", "--name", "one", "--data-dir", str(self.data), "--listen-client-urls", self.url]
        argv += ["--advertise-client-urls", self.url, "--listen-peer-urls", self._peer]
        argv += ["--initial-advertise-peer-urls", self._peer, "--initial-cluster", f"one={self._peer}"]
        with open(self.directory / "log", "ab") as log:
            self._process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until(lambda: _answers(self.url), lambda: (self.directory / "log").read_text()[-2000:], pause=0.1)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()


def _answers(url: str) -> bool:
    store = EtcdStore(EtcdConfig(endpoints=(url,), prefix="/probe"))
    try:
        store.load()
    except StoreError:
        return False
    finally:
        store.close()
    return True
