"""Forms: their fields, and the token by which the guard knows that the page was ours."""

from __future__ import annotations

from urllib.parse import parse_qsl

from starlette.requests import Request

from ..cluster import Refused

FORM_TOKEN = "form-token"
FORM_TYPE = "application/x-www-form-urlencoded"
_FIELDS_MAX = 200


def form_token(request: Request) -> str:
    """The token that the visitor's forms carry. It is "" for a visitor without a session, who needs none."""
    return str(getattr(request.state, "form_token", ""))


async def form_of(request: Request) -> dict[str, str]:
    """The fields; of one that comes twice the last. Raises Refused for what is no form."""
    return fields(request.headers.get("content-type", ""), await request.body())


def fields(kind: str, body: bytes) -> dict[str, str]:
    if kind.partition(";")[0].strip().lower() != FORM_TYPE:
        raise Refused(415, "not-a-form", f"This address takes a form ({FORM_TYPE}) only.")
    try:
        return dict(parse_qsl(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=_FIELDS_MAX))
    except ValueError:
        raise Refused(400, "not-a-form", "This is not a form that a browser has sent.") from None
