"""The simulator's models of arbiters (external tie-breakers that decide which partition may continue), with faults.

A voting arbiter leases its votes to one node at a time. Such a lease is a *grant*, and each new grant has a higher
number, its *token*. The arbiter durably records the holder, the token and the end of the lease. It times the lease by
its own clock, which may run 1 % fast or slow. It also records the version of the holder's configuration, as the pair
(`lineage`, `epoch`). It refuses a request with an older configuration version as stale. The real kinds (lock service,
disk and witness) differ in how they are reached, not in what they guarantee, so one model serves for all.

A vetoing arbiter gives each node a separate verdict, which a fault can make wrong.

An administrator can move an arbiter to another address, or *location*. Each location has its own model, so during a
move the old and the new one can vote for different partitions. Requests and replies take time. A slow arbiter still
executes a request after the sender has timed out. A restarted one grants nothing until every lease that may be
outstanding has expired.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import msgspec

from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Nature, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND

from .world import World

AnswerCallback = Callable[[ArbiterAnswer], None]


class ArbiterModel(msgspec.Struct):
    """One arbiter outside the cluster."""

    arbiter: Arbiter
    drift_ppm: int = 0  # How much faster its clock runs than real time.
    is_down: bool = False
    extra_latency_ns: int = 0  # The extra time that a request and its reply take together.
    # The nodes that cannot reach it. Never iterated, so its order does not matter.
    cut_off_nodes: set[str] = msgspec.field(default_factory=set)
    # For a vetoing arbiter, the verdict for each node that does not get CLEAR.
    verdicts: dict[str, Verdict] = msgspec.field(default_factory=dict)
    holder: str = ""
    token: int = 0
    epoch: int = 0
    lineage: int = 0
    lease_end: int = 0  # The end of the lease, by its own clock.
    no_grants_until: int = 0  # After a restart it grants nothing until then, by its own clock.
    longest_lease_ms: int = 0
    last_token: int = 0  # The highest token that it has issued, including for the locks of other clusters.

    def local_time(self, now: int) -> int:
        return now + now * self.drift_ppm // 1_000_000

    def is_held_by(self, name: str, now: int) -> bool:
        return self.holder == name and self.local_time(now) < self.lease_end

    def restart(self, now: int) -> None:
        self.is_down = False
        self.no_grants_until = self.local_time(now) + max(self.arbiter.lease_ms, self.longest_lease_ms) * MILLISECOND

    def heal(self) -> None:
        self.is_down = False
        self.extra_latency_ns = 0
        self.cut_off_nodes.clear()
        self.verdicts.clear()

    def answer(self, request: Question, node: str, now: int) -> ArbiterAnswer:
        """Execute a request that has reached the arbiter, and return the answer."""

        def reply(verdict: Verdict) -> ArbiterAnswer:
            return ArbiterAnswer(
                arbiter=request.arbiter,
                key=request.key,
                verdict=verdict,
                token=self.token,
                holder=self.holder,
                epoch=self.epoch,
                lineage=self.lineage,
            )

        if self.arbiter.nature is Nature.VETO:
            return reply(self.verdicts.get(node, Verdict.CLEAR))
        local_now = self.local_time(now)
        is_leased = self.holder != "" and local_now < self.lease_end
        if request.operation is Operation.LOOK:
            return reply(Verdict.HELD if is_leased else Verdict.FREE)
        matches_grant = (self.holder, self.token) == (request.holder, request.token)
        if request.operation is Operation.RELEASE:
            if matches_grant:
                self.lease_end = min(self.lease_end, local_now)
            return reply(Verdict.HELD if is_leased and not matches_grant else Verdict.FREE)
        if (request.lineage, request.epoch) < (self.lineage, self.epoch):
            return reply(Verdict.STALE)
        if is_leased and (
            self.holder != request.holder or (request.operation is Operation.RENEW and not matches_grant)
        ):
            return reply(Verdict.HELD)
        if request.operation is Operation.RENEW and not is_leased:
            return reply(Verdict.FREE)
        if not is_leased and local_now < self.no_grants_until:
            return reply(Verdict.HELD)
        if request.operation is Operation.ACQUIRE:
            self.token = self.last_token = max(self.token, self.last_token) + 1
        self.holder, self.epoch, self.lineage = request.holder, request.epoch, request.lineage
        self.lease_end = max(self.lease_end, local_now + request.lease_ms * MILLISECOND)
        self.longest_lease_ms = max(self.longest_lease_ms, request.lease_ms)
        return reply(Verdict.GRANTED)


class SimulatedArbiters:
    """The arbiters outside a cluster, and the simulated transport of requests and answers."""

    def __init__(self, world: World, arbiters: tuple[Arbiter, ...], on_granted: Callable[[Arbiter, str], None]) -> None:
        self._world = world
        self._rng = world.random_stream("arbiters")
        self._on_granted = on_granted
        # The models by arbiter name. If an arbiter is moved, its new model gets a name such as "lock-2".
        self.models: dict[str, ArbiterModel] = {}
        self.shares_tokens = False  # Other clusters draw tokens from the same counter, so the tokens jump.
        self.grant_count = 0
        self.operator_decisions: set[str] = (
            set()
        )  # The nodes whose failover an operator has decided on. Never iterated.
        self.add_missing(arbiters)

    def add_missing(self, arbiters: Iterable[Arbiter]) -> None:
        """Add models for the arbiters that have none yet."""
        for arbiter in arbiters:
            if arbiter.name not in self.models:
                self.add(arbiter)

    def add(self, arbiter: Arbiter) -> None:
        """Add the model of an arbiter. An arbiter that only delays a failover needs none."""
        if arbiter.nature is not Nature.POSTPONE:
            self.models[arbiter.name] = ArbiterModel(arbiter=arbiter, drift_ppm=self._rng.choice((-10_000, 0, 10_000)))

    @property
    def voting_models(self) -> list[ArbiterModel]:
        return [model for model in self.models.values() if model.arbiter.nature is Nature.VOTE]

    def heal(self) -> None:
        for model in self.models.values():
            model.heal()

    def model_of(self, arbiter: Arbiter) -> ArbiterModel:
        """Return the model at the arbiter's location. A location that was never asked before starts with an empty
        record.
        """
        # the suffix `COMING` marks an arbiter that is still being added to the settings
        name = arbiter.name.removesuffix(COMING)
        for model in (self.models.get(name), *self.models.values()):
            if model is not None and model.arbiter.is_same_third_party(arbiter):
                return model
        self.add(
            msgspec.structs.replace(arbiter, name=f"{name}-{len(self.models) + 1}" if name in self.models else name)
        )
        return self.model_of(arbiter)

    def ask(self, node: str, request: Question, on_answer: AnswerCallback) -> None:
        assert request.party is not None
        model = self.model_of(request.party)  # `party` is the arbiter at one particular location
        world, timeout = self._world, model.arbiter.timeout_ms * MILLISECOND
        timeout_answer = ArbiterAnswer(
            arbiter=request.arbiter, key=request.key, verdict=Verdict.SILENT, detail="no answer"
        )
        request_ns = self._rng.randint(1, 20) * MILLISECOND + model.extra_latency_ns // 2
        reply_ns = self._rng.randint(1, 20) * MILLISECOND + model.extra_latency_ns - model.extra_latency_ns // 2
        if model.is_down or node in model.cut_off_nodes:
            world.after(timeout, lambda: on_answer(timeout_answer))
            return

        def on_arrival() -> None:
            if model.is_down or node in model.cut_off_nodes:
                return
            answer = self._execute(model, request, node)
            if request_ns + reply_ns < timeout:
                world.after(reply_ns, lambda: on_answer(answer if node not in model.cut_off_nodes else timeout_answer))

        world.after(request_ns, on_arrival)
        if request_ns + reply_ns >= timeout:
            world.after(timeout, lambda: on_answer(timeout_answer))

    def _execute(self, model: ArbiterModel, request: Question, node: str) -> ArbiterAnswer:
        previous_holder = model.holder
        if self.shares_tokens and request.operation is Operation.ACQUIRE:
            model.last_token += self._rng.choice((0, 0, 1, 5))
        answer = model.answer(request, node, self._world.now)
        if answer.verdict is Verdict.GRANTED and previous_holder != node:
            self.grant_count += 1
            self._world.note(model.arbiter.name, f"grants to {node} (token {model.token})")
            self._on_granted(model.arbiter, node)
        return answer
