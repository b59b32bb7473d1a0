"""The calls of Pacemaker's commands that can take long, and what each waits for.

At a terminal they run in the caller's own process, and get a progress line on standard error (`progress.py`). Their
output does not change.
"""

from __future__ import annotations

from collections.abc import Sequence

_COLLECTING = "Collecting the logs and settings of the nodes"
_FENCING = "Waiting for the fence device"
_RESTARTING = "Waiting for the resource to stop and start again"
# command -> (words that stand together in the arguments, activity)
_ACTIVITIES: dict[str, tuple[tuple[str, str], ...]] = {
    "crm_report": (("", _COLLECTING),),
    "crm_resource": (("--wait", "Waiting for the cluster to finish"), ("--restart", _RESTARTING)),
    "stonith_admin": tuple((option, _FENCING) for option in ("--fence", "-F", "--reboot", "-B", "--unfence", "-U")),
    "crm": (
        ("cluster start", "Waiting for this node to start"),
        ("cluster stop", "Waiting for the services to stop or move, and the nodes to leave"),
        ("cluster remove", "Waiting for the node to leave the cluster"),
        ("cluster wait_for_startup", "Waiting for this node to join"),
        ("node fence", _FENCING),
        ("resource restart", _RESTARTING),
    ),
}


def activity_of_call(name: str, args: Sequence[str]) -> str | None:
    """Return what this call waits for, or None if it gets no progress line."""
    if name == "crm" and list(args[:1]) == ["report"]:
        return _COLLECTING
    words = [arg.partition("=")[0] for arg in args]
    for key, activity in _ACTIVITIES.get(name, ()):
        wanted = key.split()
        if any(words[start : start + len(wanted)] == wanted for start in range(len(words) + 1)):
            return activity
    return None
