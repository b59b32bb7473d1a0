"""Every route of the console's API that has a node or a resource in its path refuses an unknown one."""

from __future__ import annotations

import re
from pathlib import Path

from quorate.console.api.routes import routes
from quorate.console.manager import LiveCluster
from tests.unit.console.asking import asked
from tests.unit.console.reads_helpers import app, run
from tests.unit.console.standing import cluster

PLACEHOLDER = re.compile(r"\{(node|resource)\}")
BODIES = {"standby": b'{"on": true}', "maintenance": b'{"on": true}', "run": b'{"on": true}'}


def test_an_unknown_name_gets_404_and_leaves_nothing(tmp_path: Path) -> None:
    standing = cluster()

    async def call_all(live: LiveCluster) -> dict[str, tuple[int, bytes]]:
        answers = {}
        for route in routes(live):
            for method in sorted(route.methods - {"HEAD"}) if PLACEHOLDER.search(route.path) else ():
                body = b"" if method == "GET" else BODIES.get(route.path.rpartition("/")[2], b"{}")
                path = PLACEHOLDER.sub("missing", route.path)
                answer = await asked(app(live), method, path, headers={"content-type": "application/json"}, body=body)
                answers[f"{method} {route.path}"] = answer.status, answer.body
        return answers

    answers = run(standing, tmp_path, call_all)
    assert len(answers) >= 12
    assert {route: answer for route, answer in answers.items() if answer[0] != 404 or b"missing" not in answer[1]} == {}
    assert b"missing" not in standing.nodes.managers["n1"].state.cib.serialize()
