"""Words of crmsh and pcs that this shell does not have, with who does it here. Nothing is done, and the exit code says so."""

from __future__ import annotations

_NODES = "the nodes stand in quorate.toml, and with Corosync in corosync.conf too: change the files on all nodes"
_TOLD = {
    "script": "there are no wizards; `crm configure assist` and `crm configure template` build common patterns",
    "cibstatus": "`crm_simulate --live-check --simulate` with --node-down, --node-fail or --op-inject shows what would happen",
    "cluster.enable": "`systemctl enable quorate` starts this node with its machine",
    "cluster.disable": "`systemctl disable quorate` leaves this node stopped when its machine starts",
    "cluster.run": "commands on other nodes are run by ssh, not by the cluster",
    "cluster.copy": "files are copied by scp; the configuration copies itself",
    "cluster.diff": "files of other nodes are compared by ssh; the configuration is the same on all",
    "cluster.crash_test": "`quorate doctor` says what is missing; `stonith_admin --reboot NODE` tries the fencing",
    "configure.graph": "`quorate dot --svg -o FILE` draws what the cluster would do",
    "resource.create": "`crm configure primitive NAME AGENT` makes a resource",
    "resource.update": "`crm resource param NAME set PARAMETER VALUE` changes a parameter",
    "resource.delete": "`crm configure delete NAME` deletes a resource",
    "resource.secret": "`cibsecret set RESOURCE PARAMETER VALUE` keeps a value out of the CIB; `cibsecret --help` has the rest",
    "corosync.add-node": _NODES,
    "corosync.del-node": _NODES,
}
_OF_LEVEL = {
    "history": "`crm history timeline`, `failures` and `transitions` tell what happened; `crm_report -f TIME` collects the logs",
    "options": "`crm options show` lists the options there are, `crm options set NAME VALUE` changes one",
}


def remedy(place: str) -> str | None:
    """What to use instead of a command of crmsh that this shell lacks, or None. `place`: LEVEL.WORD, or the word alone at the top."""
    return _TOLD.get(place.replace("_", "-")) or _TOLD.get(place) or _OF_LEVEL.get(place.partition(".")[0] if "." in place else "")
