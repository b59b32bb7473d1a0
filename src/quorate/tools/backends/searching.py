"""Run potentially slow XPath searches in the client process, with a time limit.

The cluster daemon refuses such searches, because they could block it.

If such a search selects the elements to change, as in `cibadmin --delete --xpath`, it also runs here. The cluster then
receives these targets by id, together with the values that the search tested. If another client has changed those
values in the meantime, the targets no longer match, and the result is the same as if the search had found nothing.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TypeVar

from quorate.model.cib import Cib, CibError, paths
from quorate.model.cib.operations import xpath_elements

from ..failure import CommandFailed, Exit

SEARCH_TIMEOUT_SECONDS = 30.0

T = TypeVar("T")


def run_with_timeout(work: Callable[[], T], seconds: float = SEARCH_TIMEOUT_SECONDS) -> T:
    """Return the result of `work`. Raises CommandFailed(124) if it takes longer than `seconds`.

    Work that times out is abandoned in a daemon thread, which stops when this process exits.
    """
    results: list[T] = []
    errors: list[Exception] = []

    def run() -> None:
        try:
            results.append(work())
        except Exception as error:  # re-raised below, in the calling thread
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


def resolve_to_ids(cib: Cib, kind: str, xpath: str, xml: bytes | None) -> tuple[str, str | None, bytes | None] | None:
    """Rewrite an operation so that it addresses its targets by id instead of by `xpath`.

    Return its kind, XPath and XML, or None if there is nothing to do.
    """
    try:
        matches = run_with_timeout(lambda: xpath_elements(cib, xpath))
    except CibError as error:
        raise CommandFailed(error.report.exit_code, str(error)) from None
    targets = paths.affected_matches(kind, matches)
    if targets:
        path = paths.single_match_path(targets, xpath)
        return (kind, path, xml) if path is not None else ("patch", None, paths.deletion_patch(targets, xpath))
    if kind.startswith("delete"):
        return None
    raise CommandFailed(Exit.NOSUCH, f"No such device or address: nothing matches {xpath}")
