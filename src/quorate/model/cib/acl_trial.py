"""Whether a user may run an operation, before anybody runs it."""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.model.reports import Flaw

from .acl import CODE
from .document import Cib
from .edit import CROWDED
from .operations import Operation, apply

ATTRIBUTES_MAX = 200  # of one element: far more than any has that the cluster knows, and few enough to go through all of them for each


def check(cib: Cib, user: str | None, operation: Operation, groups: Collection[str] = ()) -> list[Flaw]:
    """Complaints about an operation that a user asks for; the document stays as it is. None: it may be run."""
    return tried(cib, user, operation, groups)[1]


def tried(cib: Cib, user: str | None, operation: Operation, groups: Collection[str] = ()) -> tuple[Cib, list[Flaw]]:
    """Run an operation on a copy: the document that would come of it, and the complaints of `check`."""
    after = cib.copy()
    tried_one = msgspec.structs.replace(operation, user=user, groups=tuple(groups))
    outcome = apply(after, tried_one, with_patch=False, attributes_max=ATTRIBUTES_MAX)
    return after, [report for report in outcome.reports if report.code in (CODE, CROWDED)]
