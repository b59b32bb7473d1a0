"""What the doctor and the import say about a fencing delay of more than a minute."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "long": "If a node hangs, its peer may wait {wait_ms:seconds}{random} before it fences: {causes:clauses}",
    "at-random": ", plus up to {random_ms:seconds} at random,",
    # The causes.
    "by-option": "priority-fencing-delay is {delay_ms:seconds}",
    "by-observation": "{device} once needed {took_ms:seconds} for a power-off",
    "by-agent": "{device} uses {agent}, which is assumed to need {time_ms:seconds}",
    "by-timeout": "{device} may need {time_ms:seconds}, going by its power_timeout and its login",
    "by-levels": "the times of {devices:several} add up for {node}",
    "by-parameters": "{device} has {names:listed}",
    "by-kdump": "{devices:several} {devices:waits|wait} {wait_ms:seconds} for a crash dump",
    "by-token": "the token timeout adds {added_ms:seconds}",
    # The remedies.
    "measure": (
        "Test how long each device needs (`stonith_admin --reboot NODE`), and set priority-fencing-delay to {factor} "
        "times the slowest, plus {margin_ms:seconds}. With less, a split can power off both nodes"
    ),
    "set": "If the devices are always as fast as in their tests, a priority-fencing-delay of {seconds} s is enough",
    "remove-parameters": "After that, remove the devices' own delays, and test them again. The active node then wins a split",
    "needed": "The devices have needed too long for a much shorter priority-fencing-delay to be safe",
    "shorten-kdump": "Lower the timeout of fence_kdump, but leave the crash kernel time to boot, or its dump is lost",
    "shorten-token": "Lower the token timeout if the nodes and their network never pause for that long",
    "third-vote": "With a third vote, such as an arbiter's, the nodes need no fencing delay",
}
