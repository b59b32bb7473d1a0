"""Tests of which modules the console loads, since they determine its memory use.

It must not load the manager or the simulated cluster, and the supervisor preloads the rest before the fork.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.host.web.access import token_hash
from quorate.model.state.console import ApiToken, Book
from tests import REPO_ROOT, build

from . import standing
from .visiting import Courier

PROGRAM = (
    "import sys, quorate.console.process; print([name for name in sys.modules if name.startswith(tuple(sys.argv[1:]))])"
)
TOKEN = ApiToken(name="t", user="root", scope="read", sha256=token_hash("qc_t"), created_at=0, expires_at=9**12)

# Runs the console as the supervisor forks it, serves several requests, and prints the modules that it imported itself.
CONSOLE = """
import asyncio, sys
from pathlib import Path
from quorate.supervisor import preloading
from quorate.model.settings import Settings

run = Path(sys.argv[1])
chosen = Settings.parse((run / "quorate.toml").read_text(), "test")
preloading.preload_modules((*preloading.shared_modules(chosen), *preloading.CONSOLE_MODULES))
from quorate.console.process import build_routes
from quorate.console.process import Console
from quorate.host import places
from quorate.host.log import Log
from quorate.host.web.server import make_server
from tests.unit.console.asking import asked, scope_of

class Late:
    def find_spec(self, name, path=None, target=None):
        print(name, flush=True)

HEADERS = {"authorization": "Bearer qc_t", "accept-language": "zh"}

async def followed(app):
    told = asyncio.Event()

    async def receive():
        await told.wait()
        return {"type": "http.disconnect"}

    async def send(message):
        if message.get("body"):
            told.set()

    await app(scope_of("GET", "/api/v1/events", HEADERS), receive, send)
    assert told.is_set()

async def main():
    where = places.places(chosen)
    console = Console(chosen, where, Log("n1", "console", str(run / "log")))
    app = console.build_application(build_routes(console.authenticator, chosen, where, {})[0])
    make_server(app)
    for path in ("/", "/resources/web", "/nodes/n1", "/proof", "/metrics", "/api/v1/status", "/api/v1/configuration"):
        answer = await asked(app, "GET", path, headers=HEADERS)
        assert answer.status == 200, (path, answer.text)
    await followed(app)

sys.meta_path.insert(0, Late())
asyncio.run(main())
"""


@pytest.mark.parametrize(
    "room", ["quorate.core.manager", "quorate.core.controller", "quorate.simulation", "quorate.analysis"]
)
def test_what_it_does_not_need_is_not_loaded(room: str) -> None:
    result = subprocess.run([sys.executable, "-c", PROGRAM, room], capture_output=True, text=True, check=True)
    assert result.stdout.strip() == "[]"


def test_it_imports_nothing_itself(tmp_path: Path) -> None:
    head = f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n[console]\nlisten = "10.0.0.1:7480"\n'
    (tmp_path / "quorate.toml").write_text(build.settings_toml(head))
    assert asyncio.run(_imported(tmp_path)) == (0, "", "")


async def _imported(run: Path) -> tuple[int | None, str, str]:
    """Run the console against a responding manager, and return its exit code, stdout and stderr."""
    manager, courier = standing.cluster(2), Courier(run, lambda: 1_000)
    courier.say(Book(key="k" * 64, tokens=(TOKEN,)))
    servers = [
        await asyncio.start_unix_server(manager.client, str(courier.where.manager_socket)),
        await asyncio.start_unix_server(courier.porter.on_connection, str(courier.where.console_socket)),
    ]
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-c",
        CONSOLE,
        str(run),
        cwd=REPO_ROOT,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    printed, errors = await process.communicate()
    for server in servers:
        server.close()
    manager.hang_up()
    return process.returncode, printed.decode(), errors.decode()
