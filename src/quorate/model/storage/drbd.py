"""The state and configuration of DRBD on a node, as the metrics and `quorate doctor` use them.

Source: the output of `drbdsetup status --json` (DRBD 9) and of `drbdadm dump-xml`, and the agent and the fence
handlers of drbd-utils 9.22. `quorate.base.drbd` reads the state of DRBD 8.4 into the same types.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.cib.agent_state import DRBD_BAN_ID_PREFIX
from quorate.model.cib.document import Element
from quorate.model.encoding.untrusted import decode_json
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

from .drbd_links import DrbdReplication, config_element

AGENT = ("ocf", "linbit", "drbd")
BAN_ID_PREFIX = DRBD_BAN_ID_PREFIX
NO_FENCING_POLICY = "dont-care"  # DRBD's default.
# This script reads the disks' states from /proc/drbd, where DRBD 9 has none. crm-fence-peer.9.sh serves both versions.
_DRBD8_HANDLER_PATTERN = lazy_pattern(r"/drbd/crm-fence-peer\.sh(?![\w.-])")


class DrbdDevice(msgspec.Struct, frozen=True, rename="kebab"):
    """A volume on this node."""

    volume: int
    minor: int = -1  # The number in /dev/drbdN, or -1 if it is unknown.
    disk_state: str = "Unknown"
    written: int = 0
    read: int = 0
    al_writes: int = 0
    bm_writes: int = 0
    upper_pending: int = 0
    lower_pending: int = 0
    client: bool = False  # This node is intentionally diskless.
    quorum: bool = True  # DRBD 8 has no quorum.


class PeerDevice(msgspec.Struct, frozen=True, rename="kebab"):
    """A volume on a peer, as this node sees it."""

    volume: int
    peer_disk_state: str = "Unknown"
    peer_client: bool = False  # The peer is intentionally diskless.
    percent_in_sync: float = 0
    received: int = 0
    sent: int = 0
    pending: int = 0
    unacked: int = 0


class DrbdConnection(msgspec.Struct, frozen=True):
    """The connection of a resource to one peer."""

    state: str = msgspec.field(name="connection-state", default="Unknown")
    peer_node_id: int = msgspec.field(name="peer-node-id", default=0)
    peer_role: str = msgspec.field(name="peer-role", default="Unknown")
    peer_devices: tuple[PeerDevice, ...] = ()


class DrbdResource(msgspec.Struct, frozen=True):
    """The state of a resource that is up on this node."""

    name: str
    role: str = "Unknown"
    devices: tuple[DrbdDevice, ...] = ()
    connections: tuple[DrbdConnection, ...] = ()


class DrbdState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of DRBD on this node."""

    resources: tuple[DrbdResource, ...] | None = None  # None if the status could not be read.
    # (resource, volume) pairs, as recorded by DRBD's split-brain handler.
    split_brains: tuple[tuple[str, str], ...] = ()


def parse_resources(output: bytes) -> tuple[DrbdResource, ...] | None:
    """Parse the output of `drbdsetup status --json`. Return None if it is not the expected JSON."""
    try:
        return decode_json(output, tuple[DrbdResource, ...])
    except msgspec.DecodeError:
        return None


class DrbdSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of a resource that keep an outdated node from being promoted."""

    fencing_policy: str = NO_FENCING_POLICY
    has_fence_handler: bool = False
    has_drbd8_handler: bool = False  # The fence handler is the script that works only with DRBD 8.
    has_quorum: bool = False  # DRBD 9's own quorum is on, among three nodes or more.
    minors: tuple[int, ...] = ()  # The device numbers of its volumes.


class DrbdReport(msgspec.Struct, frozen=True, kw_only=True):
    """What a node knows about one DRBD resource of the cluster."""

    resource: str  # The name in DRBD's configuration or, for the write cache of a storage set, the device's path.
    settings: DrbdSettings | None = None  # None if the node does not have the resource, or `errors` says why not.
    # Empty if the resource is down. DRBD 8.4 without udev's symlinks has one entry for each volume.
    states: tuple[DrbdResource, ...] = ()
    is_split_brain: bool = False
    major_version: int = 0  # The version of the kernel module, or 0 if it is unknown.
    errors: tuple[str, ...] = ()  # Each command that failed, with its message.
    replication: DrbdReplication | None = None  # None if the node lacks DRBD's tools, or runs release 0.4.0 or earlier.


def parse_settings(dump: bytes, host_name: str = "") -> dict[str, DrbdSettings] | None:
    """Parse the output of `drbdadm dump-xml` into settings by resource. Return None if it is not the expected XML.

    The minors are those of the host `host_name`, or of all hosts if the resource has no such host.
    """
    if (root := config_element(dump)) is None:
        return None
    common = _options(root.find("common"))
    settings = {}
    for resource in root.iterfind("resource"):
        options = common | _options(resource)
        hosts = resource.findall("host")
        own_host = next((host for host in hosts if host.get("name") == host_name), resource)
        minors = (device.get("minor", "") for device in own_host.iter("device"))
        settings[resource.get("name", "")] = DrbdSettings(
            fencing_policy=_fencing_policy(resource, options.get("fencing", NO_FENCING_POLICY)),
            has_fence_handler=bool(options.get("fence-peer")),
            has_drbd8_handler=bool(_DRBD8_HANDLER_PATTERN.search(options.get("fence-peer", ""))),
            has_quorum=len(hosts) > 2 and _is_majority(options.get("quorum", "off"), len(hosts)),
            minors=tuple(sorted({int(minor) for minor in minors if minor.isdecimal()})),
        )
    return settings


def _options(parent: Element | None) -> dict[str, str]:
    """Return the options in an element's own sections. `fencing` is in `disk` for DRBD 8, and in `net` for 9."""
    options = parent.iterfind("section/option") if parent is not None else ()
    return {option.get("name", ""): option.get("value", "") for option in options}


def _fencing_policy(resource: Element, inherited_policy: str) -> str:
    """Return the weakest policy among a resource's connections (DRBD 9) or, without any, its volumes (DRBD 8.4)."""
    parts = resource.findall("connection") or resource.findall("host/volume")
    policies = [_options(part).get("fencing", inherited_policy) for part in parts] or [inherited_policy]
    return NO_FENCING_POLICY if NO_FENCING_POLICY in policies else policies[0]


def _is_majority(quorum: str, host_count: int) -> bool:
    return quorum in ("majority", "all") or (quorum.isdecimal() and 2 * parse_digits(quorum) > host_count)


def is_fence_ban(constraint: Element) -> bool:
    """Return whether DRBD's fence handler has placed a constraint.

    With another id prefix, the ban is recognized by the ids PREFIX-CLONE and PREFIX-rule-CLONE.
    """
    ban_id, clone_id = constraint.get("id", ""), constraint.get("rsc", "")
    rule_id = f"{ban_id.removesuffix(clone_id)}rule-{clone_id}"
    return constraint.tag == "rsc_location" and (
        ban_id.startswith(BAN_ID_PREFIX)
        or any((rule.get("id"), rule.get("score")) == (rule_id, "-INFINITY") for rule in constraint.iterfind("rule"))
    )


class PromotionScores(msgspec.Struct, frozen=True):
    """The promotion scores that the agent sets, from its parameter `adjust_master_score`. For 0, it sets none."""

    only_consistent: int = 0  # The disk is consistent, but a peer may have newer data.
    remote_data: int = 10  # Only a peer's disk is up to date.
    peer_unknown: int = 1000  # The node is a secondary with an up-to-date disk, and has lost a peer.
    best: int = 10000


def promotion_scores_of(parameters: Mapping[str, str]) -> PromotionScores:
    """Return the scores for the agent's parameters. Like the agent, use the defaults in place of invalid values."""
    words = parameters.get("adjust_master_score", "").split()
    scores = [parse_digits(word) for word in words if word.isascii() and word.isdecimal()]
    return (
        PromotionScores(*scores) if len(words) == len(scores) == 4 and scores == sorted(scores) else PromotionScores()
    )
