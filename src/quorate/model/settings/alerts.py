"""The table [alerts] of quorate.toml: as whom agents run, and where answers to alerts are received.

What is told to whom stands in the CIB; here stands what a writer of the CIB may not choose. Nodes may differ in it.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

from .parts import host_and_port

_URL = lazy_pattern(r"https?://[^\s?#]+")


class AlertsTable(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [alerts]. `listen`: (address, port) of the receiver of answers, None for none. `url`: under which people reach it."""

    user: str = ""
    listen: tuple[str, int] | None = None
    url: str = ""
    certificate: str = ""
    certificate_key: str = ""

    @property
    def base(self) -> str:
        """The beginning of links; empty where answers are received by command only."""
        if self.url or self.listen is None:
            return self.url
        address, port = self.listen
        scheme = "https" if self.certificate else "http"
        return f"{scheme}://{f'[{address}]' if ':' in address else address}:{port}"


def built(table: Mapping[str, Any], mistake: Callable[[tuple[str | int, ...], Said, Said], None]) -> AlertsTable:
    """Build [alerts] from the table's values; each mistake is told with its key, what is wrong and the remedy."""
    listen = None
    if table["answer_listen"]:
        listen = host_and_port(str(table["answer_listen"]))
        if listen is None:
            mistake(
                ("alerts", "answer_listen"),
                say("mistakes.no-socket", value=table["answer_listen"]),
                say("mistakes.write-socket", port=5480),
            )
        elif ipaddress.ip_address(listen[0]).is_unspecified and not table["answer_url"]:
            mistake(
                ("alerts", "answer_url"),
                say("mistakes.no-answer-url"),
                say("mistakes.write-answer-url"),
            )
    if table["answer_url"] and not _URL.fullmatch(table["answer_url"]):
        mistake(
            ("alerts", "answer_url"),
            say("mistakes.no-plain-address", value=table["answer_url"]),
            say("mistakes.begin-with-scheme"),
        )
    for name in ("answer_certificate", "answer_certificate_key"):
        if table[name] and not str(table[name]).startswith("/"):
            mistake(("alerts", name), say("mistakes.no-path", value=repr(table[name])), say("mistakes.begin-with-slash"))
    if bool(table["answer_certificate"]) != bool(table["answer_certificate_key"]):
        mistake(
            ("alerts", "answer_certificate_key"),
            say("mistakes.certificate-alone"),
            say("mistakes.write-both-of-answers"),
        )
    return AlertsTable(
        user=table["user"],
        listen=listen,
        url=table["answer_url"],
        certificate=table["answer_certificate"],
        certificate_key=table["answer_certificate_key"],
    )
