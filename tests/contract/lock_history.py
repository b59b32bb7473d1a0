"""Is a recorded history of lock requests one that a single lock could have given, one request at a time?

A search in the manner of Wing and Gong: each request takes effect at one instant between its call and its return; the next in
order is one that was called before every other open one returned. The specification is a lock with a lease. The instant in which a lease
runs out is not observed: it lies between the earliest and the latest that the chosen order allows. Requests whose answer was
lost (the service was killed) may have taken effect or not.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

MS = 1_000_000
UNKNOWN = -1  # a token that nobody was told


class Call(msgspec.Struct, frozen=True, kw_only=True):
    """`called`, `returned`: BOOTTIME ns of the client. `outcome`: as the service told, or "none". `token`: to renew and release
    the one that was shown, `told`: the token in the answer, `holder` the owner in it."""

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
    """`least`, `most`: between them the lease runs out. `at`: no later request takes effect before."""

    owner: str = ""
    token: int = 0
    least: int = 0
    most: int = 0
    highest: int = 0
    at: int = 0


class Restart(msgspec.Struct, frozen=True, kw_only=True):
    """`ended`: when it was killed; `began`: when the next one was seen to answer; the first answers may be a little older."""

    ended: int
    began: int


def effects(state: State, call: Call, restarts: Sequence[Restart]) -> Iterator[State]:
    """The states in which the call may leave the lock, with the answer that it got; none: it cannot come next."""
    early = max(state.at, call.called)
    if early > call.returned:
        return
    state = msgspec.structs.replace(state, at=early)
    most = state.most  # a restart lets what was out run its whole time again
    for restart in restarts:
        if restart.ended <= call.returned and state.owner:
            most = max(most, restart.began + (call.ttl_ms or 60_000) * MS)
    mine = state.owner == call.client
    if call.outcome == "granted":
        yield from _grants(state, call, early, most)
    elif call.outcome == "released":
        if mine and _same(state, call.token):
            yield msgspec.structs.replace(state, owner="", token=call.token, least=0, most=0)
    elif call.outcome == "held":
        if state.owner == call.holder != call.client and _same(state, call.told) and early < most:
            yield _bound(state, call.told)
    elif call.outcome == "free":
        if not state.owner or (not (mine and state.token == call.token) and call.returned >= state.least):
            yield state
    elif call.outcome == "lost":
        if call.operation == "renew":
            if not (mine and state.token == call.token) or call.returned >= state.least:
                yield state
        elif state.owner and not (mine and state.token == call.token) and early < most:
            yield state
    elif call.outcome == "settling":
        if restarts:
            yield state
    elif call.outcome == "none":
        yield state  # it did not take effect
        if call.operation == "acquire":
            yield from _grants(state, msgspec.structs.replace(call, told=UNKNOWN), early, most)
        elif call.operation == "renew" and mine and _same(state, call.token):
            yield from _grants(state, msgspec.structs.replace(call, told=call.token), early, most)
        elif call.operation == "release" and mine and _same(state, call.token):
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
    """To renew keeps the token, to acquire gives a higher one; a lease of one's own is never made shorter."""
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
    """None: the history is linearizable. Else the call that no order that was tried could pass."""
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
    """What may come next: every open call that was called before the first of them returned."""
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
    """Two grants of one lock that counted at the same time for two owners, by their own clocks; None: there are none."""
    grants = [call for call in calls if call.outcome == "granted"]
    ends: dict[int, tuple[int, Call]] = {}
    for call in grants:
        until = call.called + int(call.ttl_ms * MS * usable)
        for other in calls:  # who lets go stops before it says so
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
    found: dict[int, set[str]] = {}
    for call in calls:
        if call.outcome == "granted":
            found.setdefault(call.told, set()).add(call.client)
    return found
