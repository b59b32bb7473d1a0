"""What is wrong with the fence devices and fencing levels of a configuration. Scripts read these texts, so they stay as they are."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "unfenceable": "node {node} cannot be fenced: {why}; {remedy}",
    "not-listed": "no device has it in pcmk_host_list or pcmk_host_map",
    "name-it": "name {node} in {option} of the device that can, or give it one of its own",
    "banned": "location constraints keep {devices:row} from every other node",
    "let-run": "let another node run what fences {node}",
    "no-level": "none of its fencing levels can work (a device is missing, or cannot fence it)",
    "name-in-levels": "name devices that can switch {node} off in its levels",
    "level-passed": "{level}: {device} is no fence device that is enabled, so this level is passed over",
    "level-index": "{level}: index={index} must be 1 to {most}",
    "level-pattern": "{level}: target-pattern={pattern} is no regular expression: {error}",
    "level-fails": "{device} is in a fencing level of {node} and does not have it in pcmk_host_list or pcmk_host_map, so this level fails",
    "ends-nobody": "{devices:row} can confirm a fencing, but does not end the node",
    "give-one-that-ends": "give {node} a device that switches it off",
    "of-device": "{device}: {what}",
    "letter-unread": (
        "{agent} writes to a disk that only an SBD daemon reads, and none belongs to this cluster. The node would run on, so the device "
        "is not used; use stonith:fence_quorate_disk with an arbiter of kind disk (docs/quorum-disk.md)"
    ),
    "only-checks": (
        "{agent} only checks whether a fencing makes sense, so it is not used alone; put it on one fencing level with a device that "
        "switches the node off, and before it"
    ),
    "only-tells": (
        "{agent} only tells OpenStack that a node is off, so it is not used alone; put it on one fencing level with a device that "
        "switches the node off, and after it"
    ),
    "only-test": "{agent} is for tests and switches nothing off, so it is not used; use another agent (crm ra list stonith)",
    "not-run": "stonith:{agent} is not run here, so it fences nobody; use a fence agent (fence_*)",
    "only-crash": (
        "{agent} only hears that a kernel has crashed; add a device that also ends a node that hangs, on a later fencing level"
    ),
    "only-disk": (
        "{agent} takes the disks away, and a lost node keeps its addresses, so the device is not used: on some nodes no watchdog looks "
        "for that. Install the package watchdog there and link the agent's script {agent}_check into /etc/watchdog.d, or use a device that "
        "switches the node off"
    ),
    "no-node": "{device}: there is no node {node} (pcmk_host_list, pcmk_host_map); names of nodes are meant, not addresses",
    "no-time": "{device}: {option}={value} is no time; {instead} is used",
    "monitor-timeout": "the timeout of its monitor operation",
    "no-number": "{device}: {option}={value} is no number; {instead} is used",
    "no-delay": "{device}: {option}: {value} is no time, and counts as none",
    "host-check": "{device}: pcmk_host_check={value} must be one of {values:row}",
    "fences-nobody": "{device}: pcmk_host_check=static-list without pcmk_host_list or pcmk_host_map: it can fence nobody",
    "watchdog-negative": "stonith-watchdog-timeout={value}: give the time itself; what the watchdogs are set to is not known here",
    "watchdog-unused": (
        "stonith-watchdog-timeout={value} has no effect while have-watchdog is not true: no node is known to have a watchdog"
    ),
}
