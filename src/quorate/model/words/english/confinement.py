"""Problems with SELinux, AppArmor and the firewall, each followed by its remedy.

{module} is SELinux or AppArmor. Except in "for-link", {name} and {names} are processes of quorate.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "outside": "{module} does not confine {names:listed}: {why}",  # processes run unconfined
    # This and the following reasons are inserted into "outside" as {why}. Each is followed by its remedy.
    "is-off": "confinement is disabled",
    "switch-on": "enable it",
    "not-loaded": "quorate's policy was not loaded at startup",
    "load": "load the policy, and restart",
    "would-deny": "the policy would deny {path}",
    "allow": "allow it, and restart",
    "allow-folder": "if this directory holds only quorate's files, allow it, and restart",
    "use-systemd": "start it with systemd",
    "denied": "{module} has denied {name} access: {access}",
    "see-denials": "check the denials. If they keep it from working, `quorate confinement off` stops them at once",
    "port-closed": "the firewall drops incoming traffic to {protocol} port {port}, which is for {purpose}",
    "open-port": "open it",
    "open-and-keep-port": "open it, and add the rule to this machine's persistent firewall rules",
    "firewall": "firewall",
    # Inserted into "port-closed" as {purpose}.
    "for-link": "the heartbeats of link {name}",
    "for-invitations": "new nodes that join through `quorate invite`",
    "for-console": "the console",
    "for-metrics": "the metrics",
    "for-answers": "answers to alerts",
}
