"""The cluster's options as they hold at one moment, typed: the one reading for scheduler, controller, node, fencing and tools.

Decided here: which pairs apply (sets by score, rules with dates as of the moment asked for), which of an option's names wins,
and what an odd value means: a word in another case or a synonym is what it stands for; what is no value of the option counts as
its default, as in Pacemaker, and is a `Doubt` that crm_verify, the doctor and the log name. A field of `ClusterOptions` is a row
of the table in `cluster`, with underscores, and `_ms` where it is a time.
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.model.rules import IdIndex, PairSets, RuleInput
from quorate.model.sentences import Said
from quorate.model.zones import UTC, Zone

from .cluster import CLUSTER_OPTIONS
from .option import Option, OptionError, OptionValue, ValueKind

BOOTSTRAP = "cib-bootstrap-options"


class ClusterOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The values of the cluster's options. Times in milliseconds. What is None has no default."""

    dc_version: str | None
    cluster_infrastructure: str | None
    cluster_name: str | None
    have_watchdog: bool
    no_quorum_policy: str
    dc_deadtime_ms: int
    node_pending_timeout_ms: int
    shutdown_escalation_ms: int
    symmetric_cluster: bool
    maintenance_mode: bool
    stop_all_resources: bool
    stop_orphan_resources: bool
    stop_orphan_actions: bool
    remove_after_stop: bool
    start_failure_is_fatal: bool
    enable_startup_probes: bool
    placement_strategy: str
    node_health_strategy: str
    node_health_base: int
    node_health_green: int
    node_health_yellow: int
    node_health_red: int
    shutdown_lock: bool
    shutdown_lock_limit_ms: int
    cluster_recheck_interval_ms: int
    cluster_delay_ms: int
    batch_limit: int
    migration_limit: int
    node_action_limit: int
    transition_delay_ms: int
    stonith_enabled: bool
    two_nodes_without_defence: str | None
    stonith_action: str
    stonith_timeout_ms: int
    stonith_watchdog_timeout_ms: int
    failover_time_ms: int | str = "clean-stop"  # the default is for recordings of releases without it
    concurrent_fencing: bool
    startup_fencing: bool
    priority_fencing_delay_ms: int | None
    enable_acl: bool
    pe_input_series_max: int

    @property
    def policy(self) -> str:
        """What a partition without quorum does, in the words of `core.quorum`: fence is suicide there, and stop without fencing."""
        if self.no_quorum_policy == "fence":
            return "suicide" if self.stonith_enabled else "stop"
        return self.no_quorum_policy

    @property
    def undefended(self) -> bool:
        """Two nodes without fencing and without an arbiter: nothing that must not run twice is started."""
        return not self.stonith_enabled and self.two_nodes_without_defence == "refused"

    @property
    def watchdog_wait_ms(self) -> int:
        """How long after its loss a node's watchdog has surely fired; 0: watchdogs are not relied upon.

        A negative value (twice the watchdog's own timeout) is not known here: it counts as not set, and crm_verify says so."""
        return max(0, self.stonith_watchdog_timeout_ms) if self.have_watchdog else 0


class Doubt(msgspec.Struct, frozen=True, kw_only=True):
    """An option whose value is not valid. `text`: a sentence that names the option and its value, and what a value must be. `default`: what
    holds instead."""

    name: str
    value: str
    text: Said
    default: str | None


class Reading(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster's options as they were read at one moment. `given`: the text of each option that the configuration sets, by the table's
    name, valid ones only. `next_change`: wall second from which a rule's date may give another reading. `problems`: rules that could not be
    understood."""

    options: ClusterOptions
    given: dict[str, str]
    doubts: tuple[Doubt, ...] = ()
    has_rules: bool = False
    next_change: int | None = None
    problems: tuple[Said, ...] = ()


def field_name(option: Option) -> str:
    return option.name.replace("-", "_") + ("_ms" if option.kind is ValueKind.TIME else "")


DEFAULTS: ClusterOptions = msgspec.convert(
    {field_name(option): option.default_value for option in CLUSTER_OPTIONS}, ClusterOptions
)
_ROWS = {name: (option, field_name(option)) for option in CLUSTER_OPTIONS for name in option.names}


def read_options(root: etree._Element, now: int, zone: Zone = UTC) -> Reading:
    """Read the cluster options of a `cib` element, as of wall second `now`; dates are read in `zone`."""
    crm_config = root.find("configuration/crm_config")
    if crm_config is None:
        return Reading(options=DEFAULTS, given={})
    sets = PairSets(crm_config.iterchildren("cluster_property_set"), IdIndex(root).resolve, BOOTSTRAP)
    pairs: dict[str, str] = {}
    moment = RuleInput(now=now, zone=zone)
    sets.apply(pairs, moment)
    changed: dict[str, OptionValue] = {}
    given: dict[str, str] = {}
    doubts: list[Doubt] = []
    for name, text in pairs.items():
        row = _ROWS.get(name)
        if row is None:
            continue
        option, field = row
        if name != next(each for each in option.names if each in pairs):
            continue  # another of its names wins
        try:
            changed[field] = option.parse(text)
            given[option.name] = text
        except OptionError as error:
            doubts.append(Doubt(name=name, value=text, text=error.said, default=option.default))
    return Reading(
        options=msgspec.structs.replace(DEFAULTS, **changed) if changed else DEFAULTS,
        given=given,
        doubts=tuple(doubts),
        has_rules=sets.has_rules,
        next_change=moment.next_change,
        problems=tuple(moment.problems),
    )
