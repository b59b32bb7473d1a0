"""Asks a witness whether its fencing cuts a node's power. Only the witness knows which devices it runs."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from urllib.parse import quote

import msgspec

from quorate.host.arbiters import tls
from quorate.host.arbiters.http import HttpClient, HttpError, split_url
from quorate.host.arbiters.lock import read_token
from quorate.model.encoding.untrusted import decode_json

TIMEOUT_SECONDS = 5.0


class _Node(msgspec.Struct, frozen=True):
    node: str
    outlives_fencing: bool = False  # A witness of 0.3.0 does not say, and its clusters must still fail over.


class _Status(msgspec.Struct, frozen=True):
    nodes: tuple[_Node, ...]


async def cuts_power(parameters: Mapping[str, str], node: str, state_dir: Path | None = None) -> bool | None:
    """Return whether the witness of the device with these parameters cuts the power, or None if it does not answer.

    `state_dir` has the witness's addresses for a time without a name server.
    """
    try:
        status = await _query_status({name.replace("-", "_"): value for name, value in parameters.items()}, state_dir)
    except (KeyError, OSError, ValueError, HttpError, tls.TlsError, msgspec.DecodeError):
        return None
    return any(entry.node == node and not entry.outlives_fencing for entry in status.nodes)


async def _query_status(parameters: Mapping[str, str], state_dir: Path | None) -> _Status:
    url, context = parameters.get("url") or parameters["ip"], None
    if split_url(url).scheme == "https":
        context = await asyncio.to_thread(tls.client_context, parameters.get("server_ca", ""))
    elif parameters.get("insecure", "").lower() not in ("true", "1", "yes", "on"):
        raise ValueError("the token may not be sent without TLS")
    token = await asyncio.to_thread(read_token, parameters["token_file"])
    path = f"/v1/clusters/{quote(parameters['cluster'], safe='')}"
    with closing(HttpClient(url, context, state_dir)) as client:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            response = await client.ask("GET", path, {"Authorization": f"Bearer {token}"})
    return decode_json(response.body, _Status)
