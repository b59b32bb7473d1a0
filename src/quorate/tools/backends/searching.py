"""Searches that the manager does not do, because they may take long: in the process of who asks, within a time limit.

What a change means is looked for here, too; the cluster gets it by its ids, with the values that the search asked for. If somebody was
faster, nothing is there any more, as if the search had found nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TypeVar

from quorate.model.cib import Cib, CibError, paths
from quorate.model.cib.operations import xpath_elements

from ..failure import CommandFailed, Exit

LIMIT_SECONDS = 30.0

T = TypeVar("T")


def limited(work: Callable[[], T], seconds: float = LIMIT_SECONDS) -> T:
    """The result of `work`. One that takes longer is left behind, and ends with this process. Raises CommandFailed(124) then."""
    results: list[T] = []
    errors: list[Exception] = []

    def run() -> None:
        try:
            results.append(work())
        except Exception as error:  # raised again below, where it belongs
            errors.append(error)

    thread = threading.Thread(target=run, name="search", daemon=True)
    thread.start()
    thread.join(seconds)
    if errors:
        raise errors[0]
    if not results:
        raise CommandFailed(
            Exit.TIMEOUT, f"The search has found nothing within {seconds:g} s; name an element or an id in it"
        )
    return results[0]


def by_ids(cib: Cib, kind: str, search: str, xml: bytes | None) -> tuple[str, str | None, bytes | None] | None:
    """The operation's kind, XPath and XML with ids instead of the search; None: there is nothing to do."""
    try:
        found = limited(lambda: xpath_elements(cib, search))
    except CibError as error:
        raise CommandFailed(error.report.exit_code, str(error)) from None
    chosen = paths.chosen(kind, found)
    if chosen:
        path = paths.path_to(chosen, search)
        return (kind, path, xml) if path is not None else ("patch", None, paths.deletions(chosen, search))
    if kind.startswith("delete"):
        return None
    raise CommandFailed(Exit.NOSUCH, f"No such device or address: nothing matches {search}")
