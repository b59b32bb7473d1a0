"""What the import and the doctor say about scripts that need keepalived to run."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "check-stops": "this check stops, restarts or reloads keepalived, which moves no address under quorate",
    "exit": "replace that command with `exit 1`, and let the script exit with 0 while the service works",
    "exit-and-ban": (
        "replace that command with `exit 1`, and let the script exit with 0 while the service works. Then make a "
        "failure ban the node"
    ),
    "script-stops": "this script stops, restarts or reloads keepalived, which moves no address under quorate",
    "use-check": (
        "remove that command. If the address must leave in that case, add a check without a weight that then exits "
        "with 1"
    ),
    "asks": "this script asks whether keepalived runs, and under quorate the answer no longer tells anything",
    "remove-test": "remove that test, and keep what the script does while keepalived runs",
    "names": "this line names keepalived, which is masked after the switch",
    "unread": "this script is too long, or this user cannot read it",
    "read-it": "check that the script works without keepalived",
    "only-weight": "this check used to stop keepalived, and its failure does not ban the node, so an address may stay there",
    "ban": "make a failure ban the node",
    "accepted": "the import was forced despite this difference: {difference}",
    "delete-note": "when that is repaired, delete the note",
}
