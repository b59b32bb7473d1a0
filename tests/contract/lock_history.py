"""A linearizability checker for recorded histories of lock requests.

It searches in the manner of Wing and Gong. Each request takes effect at one instant between its call and its return, so
the next request in the order must have been called before any other pending one returned.

The specification is a lock with a lease. The instant at which a lease expires is not observed, so the search tracks the
earliest and latest instants that the chosen order allows. A request whose reply was lost, because the service was
killed, may or may not have taken effect.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

MS = 1_000_000
UNKNOWN = -1  # a token that no client received


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """One request and its reply.

    `called` and `returned` are the client's BOOTTIME in ns. `outcome` is the service's result, or "none" if there was
    no reply. `token` is the token that was sent to renew or release. `told` and `holder` are the token and the owner in
    the reply.
    """

    client: str
    operation: str
    called: int
    returned: int
    outcome: str
    ttl_ms: int = 0
    token: int = 0
    told: int = 0
    holder: str = ""


class State(msgspec.Struct, frozen=True, kw_only=True):
    """The state of the lock. Its lease expires between `least` and `most`. No later request takes effect before
    `at`.
    """

    owner: str = ""
    token: int = 0
    least: int = 0
    most: int = 0
    highest: int = 0
    at: int = 0


class Restart(msgspec.Struct, frozen=True, kw_only=True):
    """A restart of the service.

    `ended` is when it was killed. `began` is when the new process was seen to answer; its first replies may be slightly
    earlier.
    """

    ended: int
    began: int


def effects(state: State, call: Call, restarts: Sequence[Restart]) -> Iterator[State]:
    """Yield the lock states that can follow the call, given its reply. Yield nothing if the call cannot come next."""
    early = max(state.at, call.called)
    if early > call.returned:
        return
    state = msgspec.structs.replace(state, at=early)
    most = state.most  # a restart gives an outstanding lease its full duration again
    for restart in restarts:
        if restart.ended <= call.returned and state.owner:
            most = max(most, restart.began + (call.ttl_ms or 60_000) * MS)
    is_owner = state.owner == call.client
    if call.outcome == "granted":
        yield from _grants(state, call, early, most)
    elif call.outcome == "released":
        if is_owner and _same(state, call.token):
            yield msgspec.structs.replace(state, owner="", token=call.token, least=0, most=0)
    elif call.outcome == "held":
        if state.owner == call.holder != call.client and _same(state, call.told) and early < most:
            yield _bound(state, call.told)
    elif call.outcome == "free":
        if not state.owner or (not (is_owner and state.token == call.token) and call.returned >= state.least):
            yield state
    elif call.outcome == "lost":
        if call.operation == "renew":
            if not (is_owner and state.token == call.token) or call.returned >= state.least:
                yield state
        elif state.owner and not (is_owner and state.token == call.token) and early < most:
            yield state
    elif call.outcome == "settling":
        if restarts:
            yield state
    elif call.outcome == "none":
        yield state  # it did not take effect
        if call.operation == "acquire":
            yield from _grants(state, msgspec.structs.replace(call, told=UNKNOWN), early, most)
        elif call.operation == "renew" and is_owner and _same(state, call.token):
            yield from _grants(state, msgspec.structs.replace(call, told=call.token), early, most)
        elif call.operation == "release" and is_owner and _same(state, call.token):
            yield msgspec.structs.replace(state, owner="", token=call.token, least=0, most=0)


def _same(state: State, token: int) -> bool:
    return state.token == token or (state.token == UNKNOWN and token > state.highest)


def _bound(state: State, token: int) -> State:
    return (
        msgspec.structs.replace(state, token=token, highest=max(state.highest, token))
        if state.token == UNKNOWN
        else state
    )


def _grants(state: State, call: Call, early: int, most: int) -> Iterator[State]:
    """Yield the states after a grant. Renewing keeps the token, acquiring raises it, and neither shortens a lease."""
    ttl = call.ttl_ms * MS
    is_extended = state.owner == call.client and early < most
    if call.operation == "renew":
        if is_extended and _same(state, call.told):
            kept = _bound(state, call.told)
            yield msgspec.structs.replace(
                kept, least=max(state.least, early + ttl), most=max(most, call.returned + ttl)
            )
    elif call.told == UNKNOWN or call.told > state.highest:
        taken = State(owner=call.client, token=call.told, highest=max(state.highest, call.told))
        if is_extended:
            yield msgspec.structs.replace(
                taken, least=max(state.least, early + ttl), most=max(most, call.returned + ttl), at=early
            )
        start = max(early, state.least) if state.owner else early
        if start <= call.returned:
            yield msgspec.structs.replace(taken, least=start + ttl, most=call.returned + ttl, at=start)


def first_impossible(calls: Sequence[Call], restarts: Sequence[Restart] = ()) -> Call | None:
    """Return None if the history is linearizable, or else the call that no attempted order could get past."""
    ordered = sorted(calls, key=lambda call: call.called)
    count = len(ordered)
    deepest = 0
    seen: set[tuple[int, frozenset[int], State]] = set()
    stack: list[tuple[int, frozenset[int], State]] = [(0, frozenset(), State())]
    while stack:
        first, done, state = stack.pop()
        while first < count and first in done:
            done = done - {first}
            first += 1
        if first == count:
            return None
        if (first, done, state) in seen:
            continue
        seen.add((first, done, state))
        deepest = max(deepest, first)
        stack.extend(reversed(list(_steps(ordered, first, done, state, restarts))))
    return ordered[deepest]


def _steps(
    ordered: Sequence[Call], first: int, done: frozenset[int], state: State, restarts: Sequence[Restart]
) -> Iterator[tuple[int, frozenset[int], State]]:
    """Yield the possible next steps: each pending call that was made before any pending call returned."""
    limit = ordered[first].returned
    candidates = []
    for number in range(first, len(ordered)):
        if ordered[number].called > limit:
            break
        if number not in done:
            candidates.append(number)
            limit = min(limit, ordered[number].returned)
    candidates = [number for number in candidates if ordered[number].called <= limit]
    for number in sorted(candidates, key=lambda each: ordered[each].returned):
        for after in effects(state, ordered[number], restarts):
            yield first, done | {number}, after


def double_belief(calls: Sequence[Call], usable: float) -> tuple[Call, Call] | None:
    """Return two grants that different owners considered valid at the same time by their own clocks, or None."""
    grants = [call for call in calls if call.outcome == "granted"]
    ends: dict[int, tuple[int, Call]] = {}
    for call in grants:
        until = call.called + int(call.ttl_ms * MS * usable)
        for other in calls:  # an owner stops using the lock before it sends the release
            if (
                other.operation == "release"
                and other.client == call.client
                and other.token >= call.told
                and other.called >= call.called
            ):
                until = min(until, other.called)
        if until > ends.get(call.told, (0, call))[0]:
            ends[call.told] = (until, call)
    newest: tuple[int, Call] | None = None
    for token in sorted(ends):
        first = min((call for call in grants if call.told == token), key=lambda call: call.returned)
        if newest is not None and newest[1].client != first.client and first.returned < newest[0]:
            return newest[1], first
        if newest is None or ends[token][0] > newest[0]:
            newest = ends[token]
    return None


def owners_of_tokens(calls: Sequence[Call]) -> dict[int, set[str]]:
    owners: dict[int, set[str]] = {}
    for call in calls:
        if call.outcome == "granted":
            owners.setdefault(call.told, set()).add(call.client)
    return owners
