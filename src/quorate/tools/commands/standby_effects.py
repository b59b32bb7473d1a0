"""Which services would run nowhere if some nodes went into standby.

It is said on standard error and asked at a terminal. A script goes on as with Pacemaker, whose crm_standby knows no such question: what
is in standby comes back with one command.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ..backends import Backend


def is_standby_wanted(
    backend: Backend, names: Sequence[str], now: int, tell: Callable[[str], None], ask: Callable[[str], bool] | None
) -> bool:
    """`ask` None: nobody is there to answer. A configuration in a file costs nothing."""
    if not backend.live:
        return True
    from quorate.core.doctor import services_lost_by_rest  # a shell that changes an option needs none of it

    lost = services_lost_by_rest(backend.cib(), names, now)
    if not lost:
        return True
    cost = f"with {' and '.join(names)} in standby no node can run {', '.join(lost)}"
    if ask is not None:
        return ask(f"{cost}; go on")
    tell(f"warning: {cost}")
    return True
