"""One HTTP request to the receiver of answers, and its answer: h11 reads and writes, nothing here touches a socket.

Bounds: 8 KiB of head, 4 KiB of body, one request on a connection.
"""

from __future__ import annotations

from http import HTTPStatus
from urllib.parse import urlsplit

import h11
import msgspec

from .answering import Refused, Request, fields

HEAD_BYTES_MAX = 8 * 1024
BODY_BYTES_MAX = 4 * 1024


class Exchange:
    """One HTTP request and its answer, without I/O. Give it what comes until there is a request; then ask it for the bytes of the
    answer."""

    def __init__(self) -> None:
        self._state = h11.Connection(our_role=h11.SERVER, max_incomplete_event_size=HEAD_BYTES_MAX)
        self._method = b""  # also of a request that is refused: h11 wants no body in the answer to HEAD
        self._head: Request | None = None
        self._body = bytearray()

    @property
    def wants_json(self) -> bool:
        return self._head is not None and self._head.wants_json

    def received(self, data: bytes) -> Request | None:
        """The request, once it is whole. Raises Refused."""
        try:
            self._state.receive_data(data)
            while True:
                match self._state.next_event():
                    case h11.Request() as head:
                        self._method = head.method
                        self._head = _request(head)
                    case h11.Data(data=part):
                        self._body += part
                        if len(self._body) > BODY_BYTES_MAX:
                            raise Refused(413, "The body is too long.")
                    case h11.EndOfMessage() if self._head is not None:
                        return msgspec.structs.replace(self._head, body=bytes(self._body))
                    case _:
                        return None
        except h11.RemoteProtocolError as error:
            if error.error_status_hint == HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE:
                raise Refused(431, "The head of the request is too long.") from None
            raise Refused(400, f"This is not a request that is understood here: {error}") from None

    def go_on(self) -> bytes:
        """The response "100 Continue" for a client that asks first whether it may send the body; b"" for others."""
        if not self._state.they_are_waiting_for_100_continue:
            return b""
        return self._state.send(h11.InformationalResponse(status_code=HTTPStatus.CONTINUE, headers=[])) or b""

    def answer(self, status: int, headers: dict[str, str], body: bytes) -> bytes:
        fields = {**headers, "Content-Length": str(len(body)), "Connection": "close"}
        reason = HTTPStatus(status).phrase.encode("ascii")
        sent = self._state.send(h11.Response(status_code=status, headers=list(fields.items()), reason=reason)) or b""
        if self._method != b"HEAD":
            sent += self._state.send(h11.Data(data=body)) or b""
        return sent + (self._state.send(h11.EndOfMessage()) or b"")


def _request(head: h11.Request) -> Request:
    headers = {name.decode("ascii"): value.decode("latin-1") for name, value in head.headers}
    if "transfer-encoding" in headers and "content-length" in headers:  # a proxy before us may have seen another end
        raise Refused(400, "The request names two lengths.")
    if int(headers.get("content-length", "0")) > BODY_BYTES_MAX:
        raise Refused(413, "The body is too long.")
    try:
        parts = urlsplit(head.target.decode("ascii"))
        if not parts.path.startswith("/"):
            raise ValueError(parts.path)
    except ValueError:
        raise Refused(400, "The address is malformed.") from None
    return Request(method=head.method.decode("ascii"), path=parts.path, query=fields(parts.query), headers=headers)
