"""The doctor's verdict on the next failover. The messages have no final full stop."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # The line in the status.
    "unchecked": "unknown; run `quorate doctor`",
    "outdated": "unknown, because the cluster has changed since the check {age}. The next one follows by itself; "
    "`quorate doctor` checks now",
    "outdated-not-ready": "unknown, because the cluster has changed since the check {age}, which said NOT READY for "
    "{names:several}{twice}; run `quorate doctor`",
    "outdated-twice": "unknown, because the cluster has changed since the check {age}, which found that "
    "{names:several} COULD RUN TWICE; run `quorate doctor`",
    "line-blocked": "NOT READY: {why}",
    "line": "{answer}{twice}; checked {age}",
    "line-with-gaps": "{answer}{twice}; checked {age}; see `quorate doctor`",
    "line-ready": "ready",
    "line-ready-in": "ready, within about {seconds} s",
    "line-not-ready": "NOT READY for {names:several}",
    "line-at-risk": "AT RISK for {names:several}",
    "line-unknown": "unknown for {names:several}",
    "line-no-services": "no service is to run",
    "line-twice": "; {names:several} COULD RUN TWICE",
    "seconds-ago": "{count} s ago",
    "minutes-ago": "{count} minutes ago",
    "hours-ago": "{count} hours ago",
    "days-ago": "{count} days ago",
    # Points of the health summary.
    "failover-not-ready": "Failover: {answer}{twice}",
    "failover-unknown": "{services} {services:service is running|services are running}, but it is not known whether "
    "a failover would work",
    "next-loop": "No failover is possible, because {loop}",
    "move-loop": "No move or restart is possible, because {loop}",
    "open-loop": "Delete or reverse one of these constraints, or change the members of the group",
    # The check of a change.
    "new-loop": "{resource}: no failover would be possible, because {loop}. Leave out or reverse one of them",
    "new-stop-loop": "{resource}: no move or restart would be possible, because {loop}. Leave out or reverse one of them",
    "new-idle-loop": "{resource}: {warning}",
    "lost-failover": "{resource} could no longer fail over: if {node} is lost, it stays down, because {why}",
    "not-predicted": "{resource}: it is not known whether a failover would still work: {why}",
    "too-large": "a commit would take too long to find out in a cluster of this size. `quorate doctor` does",
    # The preview of a move.
    "stuck": "{names:several} can neither move nor stop, because {loop}",
    "found-failing": "the check {age} found that {node} could not start {names:several}. After a repair, run "
    "`quorate doctor`",
    # The doctor's report.
    "question": "Will a failover work?",
    "coverage": "Compared: {what}. `quorate drill --check` has the details",
    "answer-ready": "Ready",
    "answer-at-risk": "At risk",
    "answer-unknown": "Unknown",
    "answer-not-ready": "Not ready",
    "unprotected": "Nothing protects this cluster against split brain: no fence device or watchdog stops a node that "
    "has lost the others, and no arbiter makes it stop",
    "takes-over": "If {node} falls silent, it moves to {targets}{when}",
    "may-take-over": "If {node} falls silent, it should move to {targets}{when}",
    "restarts": "If {node} falls silent, it restarts{when}",
    "keeps-running": "If a node is lost, the other instances keep running",
    "in-time": " within about {seconds} s",
    "in-assumed-time": " within about {seconds} s, with an assumed time for the fence device",
    "untimed": ", after a time that is not known",
    "fails": "If {node} falls silent, a failover cannot be relied on to restore it",
    "stays-down": "If {node} falls silent, it stays down, because {why}",
    "alone": "no other node is online",
    "no-quorum": "the other nodes have no quorum",
    "no-proof": "nothing can prove that {node} is off",
    "failed-start": "it would not start or not work on the other nodes",
    "no-node": "the cluster may start it on no other node",
    "no-node-why": "the cluster may start it on no other node ({why})",
    "overlap-possible": "It could run twice",
    "overlap-unknown": "It is unknown whether it could run twice",
    "overlap-harmless": "After a split it can run twice, which is declared harmless",
    "overlap-prevented": "It is protected against running twice",
    "no-wait": "Because of its `requires`, {name} starts elsewhere before a lost node has been fenced",
    "wait": "Remove `requires`, or set `overlap=harmless` if two copies do no harm",
    "failure-ignored": "Because of `on-fail=ignore`, another node takes over {name} even if its {action} fails",
    "heed-failure": "Remove that `on-fail`, or set `overlap=harmless` if two copies do no harm",
    "not-running": "{name} does not run now",
    "no-cause": "Its constraints, or those of what it needs, leave {name} no other node",
    "unsettled": "The prediction of this failover did not come to an end",
    "not-compared": "It was not checked whether {nodes} could start it",
    "not-compared-why": "It was not checked whether {nodes} could start it: {why}",
    "unchecked-part": "This was not checked: {what}",
    "no-cluster": "Only a running cluster can be asked whether another node could take over",
    "ask-later": "Ask again when it runs this configuration",
    "see-more": "For more, run",
}
