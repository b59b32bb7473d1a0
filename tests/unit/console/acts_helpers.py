"""A helper for posting to the console API, shared by test_acts.py and other test files."""

from __future__ import annotations

import json
from typing import Any

from quorate.console.cluster import Principal
from quorate.console.manager import LiveCluster

from .asking import Answer, asked
from .reads_helpers import app

OPERATOR = Principal(user="root", scope="operate")


async def post(found: LiveCluster, path: str, body: Any = None, who: Principal = OPERATOR, **headers: str) -> Answer:
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    data = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
    return await asked(app(found, who), "POST", f"/api/v1{path}", headers=named, body=data)
