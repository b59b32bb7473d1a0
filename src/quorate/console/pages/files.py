"""The web console's static files: style sheet, scripts and icon. Their URLs change with their content, so a browser may
cache them forever.
"""

from __future__ import annotations

import gzip
import hashlib
from functools import cache
from pathlib import Path

from starlette.requests import Request
from starlette.responses import Response

_DIRECTORY = Path(__file__).parent / "static"
STYLE, SCRIPT, MORPH_SCRIPT, ICON = "page.css", "page.js", "idiomorph-0.8.0.min.js", "icon.svg"
_MEDIA_TYPES = {STYLE: "text/css", SCRIPT: "text/javascript", MORPH_SCRIPT: "text/javascript", ICON: "image/svg+xml"}


@cache
def _content(name: str) -> bytes:
    return (_DIRECTORY / name).read_bytes()


@cache
def _gzipped(name: str) -> bytes:
    """Return a static file compressed with gzip.

    Only static files are compressed. The compressed length of a page would leak the token in its forms.
    """
    return gzip.compress(_content(name))


def preload_files() -> None:
    """Load all static files into memory. The serving process may be unable to read files later."""
    for name in _MEDIA_TYPES:
        url(name)
        _gzipped(name)


@cache
def url(name: str) -> str:
    return f"/static/{name}?{hashlib.sha256(_content(name)).hexdigest()[:12]}"


async def on_static(request: Request) -> Response:
    name = request.path_params["name"]
    if name not in _MEDIA_TYPES:
        return Response(status_code=404)
    cache_control = "public, max-age=31536000, immutable" if str(request.url).endswith(url(name)) else "max-age=300"
    headers = {"Cache-Control": cache_control, "Vary": "Accept-Encoding"}
    if "gzip" not in request.headers.get("accept-encoding", ""):
        return Response(_content(name), media_type=_MEDIA_TYPES[name], headers=headers)
    return Response(_gzipped(name), media_type=_MEDIA_TYPES[name], headers={**headers, "Content-Encoding": "gzip"})
