"""What the readiness check has compared, and what stands for the digest of a file that needs none."""

from __future__ import annotations

from typing import Final

import msgspec

BLANK: Final = "blank"  # in place of the digest of a file that has only comments
DATA: Final = "data"  # in place of the digest of a file that differs between equal nodes, such as a log


class Comparison(msgspec.Struct, frozen=True, kw_only=True):
    """What was compared for one primitive between a node and the node where it runs."""

    service: str
    node: str
    reference: str
    items: dict[str, tuple[str, ...]]  # the names by topic, such as "files"
