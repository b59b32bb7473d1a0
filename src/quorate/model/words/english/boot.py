"""What the nodes start at boot, for the commit and the doctor. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "enabled": "{unit} is enabled at boot on {nodes:listed}, so {resource} would start outside the cluster, and may run twice",
    "pulled-in": (
        "After a boot of {nodes:listed}, {by:listed} can start {unit} outside the cluster, so {resource} may run twice"
    ),
    "same-program": "{unit} is enabled at boot on {node}, and starts the same program as {names:listed}",
    "run-on": "On {nodes:listed}, run `{command}`",
    "disable-starters": (
        "On {nodes:listed}, run `{command}`. If you need one of these units, make it a resource or remove the dependency"
    ),
    "disable-if-same": "Unless that is a separate instance, run `{command}` on {node}",
    "remove-dependency": (
        "Remove the dependency that `systemctl list-dependencies --reverse {unit}` shows; in /etc/fstab, use noauto"
    ),
    "warning": "{resource}: {problem}. {remedy}",
    "not-checked": "{resource}: it was not checked whether {names:listed} also {names:starts|start} at boot ({why})",
    "no-answer": "systemd did not say what starts at boot: {why}",
    "older-release": "its release does not report what starts at boot; upgrade it",
    "cluster-disabled": (
        "quorate does not start at boot on {nodes:listed}. After a reboot, a fencing or a power cut, "
        "{nodes:that node runs|these nodes run} no services until you start it"
    ),
    "enable-cluster": "On {nodes:listed}, run `{command}`. To keep fenced nodes out on purpose, accept this finding",
}
