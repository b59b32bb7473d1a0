"""The result of a check, with the complete lists of the rules, their exceptions, and what cannot be judged."""

from __future__ import annotations

import enum
from collections import Counter

import msgspec

from .state import Instance


class Rule(enum.Enum):
    """What must hold in every order that a plan allows."""

    NEEDS = "Nothing starts or is promoted before what it needs, or where it may not run."
    DEPENDENTS = "Nothing stops while a mandatory dependent runs or arrives there."
    EXCLUSIVE = "Nothing exclusive is active twice, and a lost node runs its services until it is fenced."
    CAUSE = "Nothing healthy is stopped or fenced without a cause."
    PROGRESS = "What can run does run in the end, and what may not run does not."


class Exemption(enum.Enum):
    """An exception to a rule. The value is its reason."""

    NO_FENCING_REQUIRED = "By `requires` or `overlap`, or as a fence device, the resource does not wait for fencing."
    STOP_WITHOUT_QUORUM = "A partition without quorum must stop, even if the dependent is lost or blocked."
    PROMOTION_MOVES_ELSEWHERE = (
        "As in Pacemaker, a dependent that is not colocated keeps running while the promotion moves."
    )
    PROMOTION_STANDS = "As in Pacemaker, an order between two promotions demotes nothing on a node without the first."
    UNMANAGED_DEPENDENT = "The administrator has taken the dependent out of management, and answers for it."
    CONNECTION_RECOVERY = (
        "A remote node accepts one connection, so a new one need not wait for the fencing of the old host."
    )
    BLOCKED_BY_DEPENDENT = (
        "A stop or start would have to interrupt a dependent that the cluster may not or cannot stop."
    )
    MIGRATION_ADDS_NO_COPY = (
        "A live migration moves the one known copy, so it need not wait for news from a third node."
    )
    RECOVERY_DURING_JOIN = "A restart or move adds no copy, so it does not wait for a node that cannot be probed yet."
    OPTIONAL_ORDER_OF_MIGRATION = "As documented, an optional order does not wait for the stop that ends a migration."
    PROVIDER_MOVES = (
        "As in Pacemaker, a guest reboots instead of migrating if a clone that it needs both stops and starts."
    )
    BUNDLE_ADDRESS_RESTARTS = "As in Pacemaker, a bundle's address is recovered in place without its container."
    LOCATION_OPENS_BUNDLE_NODE = "As in Pacemaker, a location rule that matches a bundle's node admits the resource."
    MIGRATIONS_CROSS = (
        "As in Pacemaker, guests that trade full nodes migrate, although one arrives before the other leaves."
    )
    CAPACITY_OF_BLOCKED = "As in Pacemaker, what is placed before a blocked or unmanaged resource ignores its capacity."
    INCOMPLETE_GROUP = (
        "As in Pacemaker, a start that can do without it does not wait for a group that starts only in part."
    )
    PART_OF_CLONED_GROUP = "As in Pacemaker, a colocation with a cloned group is met by its first members."
    INSTANCES_SHIFT = "As in Pacemaker, an instance on a node with a negative score can be replaced by another."
    SIBLING_ON_NODE = "As in Pacemaker, an instance that is blocked or leaving does not count towards its node's limit."
    CLONE_RESTARTS_ELSEWHERE = (
        "As in Pacemaker, a dependent on a node that keeps no instance outlasts the clone's restart."
    )
    DEPENDENT_CANNOT_STOP = (
        "A dependent that cannot be stopped delays no recovery. It holds back only planned stops on its own node."
    )
    PRIMARY_WAITS_FOR_JOIN = (
        "As in Pacemaker, a colocation is met by a clone whose start only waits for a joining node."
    )
    AVOIDS_WAITING_PRIMARY = "As in Pacemaker, a resource avoids the node where its rival waits to start."
    PROMOTION_ORDER_BANS = "As in Pacemaker, an interleaved order of promotions also keeps the instance from starting."
    REPEATED_START = "As in Pacemaker, a start that is pending on a lost node is repeated where the resource runs."


class Unjudged(enum.Enum):
    """A question that the checker cannot answer. The value says why."""

    INVALID_CONSTRAINT = "A constraint names something that does not exist, or has no documented meaning."
    SCORES = "The documentation does not say how the scores of colocated resources add up."
    CAPACITY = "The documentation does not say which resource yields when a node's capacity is short."
    UNCLEAR_HISTORY = "The history can be read in two ways, as with a failure that may have expired."
    NEXT_PLAN = "The outcome depends on a probe, a join, a connection, a fencing or an operation that has not ended."
    BUNDLE = "The parameters and constraints of a bundle's implicit resources are not documented."
    CYCLE = "The orders or colocations themselves form a cycle, which has no documented meaning."
    CONTAINER_META = "The meta attribute `container` is not documented."


class Violation(msgspec.Struct, frozen=True):
    """A broken rule. `resource` is empty if it concerns a whole node."""

    rule: Rule
    resource: str
    node: str
    message: str

    def __str__(self) -> str:
        return f"{self.rule.name}: {self.message}"


class Verdict(msgspec.Struct):
    """The violations, and how many questions were answered, answered by an exception, or left open."""

    violations: list[Violation] = []
    judged: Counter[Rule] = msgspec.field(default_factory=Counter)
    exceptions: Counter[Exemption] = msgspec.field(default_factory=Counter)
    unjudged: Counter[Unjudged] = msgspec.field(default_factory=Counter)

    def record(self, rule: Rule, instance: Instance, finding: Finding) -> None:
        """Record the answer to one question."""
        if isinstance(finding, Unjudged):
            self.unjudged[finding] += 1
            return
        self.judged[rule] += 1
        if isinstance(finding, Exemption):
            self.exceptions[finding] += 1
        elif finding is not None:
            subject = instance if instance.resource else instance.node
            violation = Violation(rule, instance.resource, instance.node, f"{subject} {finding}.")
            if violation not in self.violations:
                self.violations.append(violation)


# None means that the rule holds. A text is a violation, worded to follow the name of the instance.
Finding = str | Exemption | Unjudged | None
