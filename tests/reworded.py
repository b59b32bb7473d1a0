"""The messages for people that quorate words differently from Pacemaker, crmsh and Corosync.

Each table maps a peer's exact text to quorate's. A comparison applies it to the peer's output, never to ours, and then
compares everything. It fails if an entry is used by no run that agrees. Text that programs parse does not belong here.
"""

from __future__ import annotations

from collections.abc import Mapping

PACEMAKER = {
    # crm_shadow
    "No active shadow configuration defined":
        "CIB_shadow names no shadow. Begin one with --create NAME, or resume one with --switch NAME",
    "Could not access shadow instance 'cts-cli': No such file or directory":
        "There is no shadow 'cts-cli' in @DIR@. Check the name, or begin it with --create",
    "Could not access shadow instance 'nonexistent_shadow': No such file or directory":
        "There is no shadow 'nonexistent_shadow' in @DIR@. Check the name, or begin it with --create",
    "A new shadow instance was created. To begin using it, enter the following into your shell:":
        "The shadow 'cts-cli' is ready. Commands work on it once you run:",
    "Remember to unset the CIB_shadow variable by entering the following into your shell:":
        "This shell still points at the deleted shadow. To work on the cluster again, run:",
    "A shadow instance 'cts-cli' already exists.":
        "The name 'cts-cli' is taken. --switch resumes that shadow; beginning again discards its edits.",
    "The delete command removes the specified shadow file.":
        "Deleting 'cts-cli' discards the edits that you have not committed.",
    "The commit command overwrites the active cluster configuration.":
        "Committing 'cts-cli' undoes whatever was configured in the cluster since that draft began.",
    "Additionally, the supplied shadow instance (cts-cli) is not the same as the active one (nonexistent_shadow).":
        "Check the name: this shell works on 'nonexistent_shadow'.",
    "To prevent accidental destruction of the cluster, the --force flag is required in order to proceed.":
        "Nothing was changed. Add --force if that is what you want.",
    "To prevent accidental destruction of the shadow file, the --force flag is required in order to proceed.":
        "Nothing was changed. Add --force if that is what you want.",
    # crm_rule
    "Couldn't parse input string: invalidxml":
        "The value of --xml-text is not a CIB",
    "Couldn't parse input from STDIN":
        "Standard input is not a CIB",
    "Could not determine whether rule blahblah is in effect: Rule not found":
        "No rule has the id blahblah. `cibadmin --query --xpath //rule` lists the rules",
    "Could not determine whether rule cli-rule-too-many-date-expressions is in effect: Rule has more than one date expression":
        "cli-rule-too-many-date-expressions combines 2 conditions, and crm_rule tests only a lone date_expression. "
        "See its effect with `crm_simulate --live-check --run --set-datetime DATE`",
    "Could not determine whether rule cli-no-date_expression-rule is in effect: Rule does not have a date expression":
        "cli-no-date_expression-rule names no date itself, and crm_rule tests only a lone date_expression. "
        "See its effect with `crm_simulate --live-check --run --set-datetime DATE`",
    # crm_resource
    "Performing delete of 'is-managed' on 'test-clone', the parent of 'test-primitive'":
        "'test-primitive' inherits 'is-managed' from its clone, so the change goes to 'test-clone'",
    "A value for 'is-managed' already exists in child 'test-primitive', performing update on that instead of 'test-clone'":
        "'test-primitive' overrides 'is-managed' of its clone 'test-clone', so the change goes to 'test-primitive'",
}  # fmt: skip
CRMSH = {
    "due to unrunnable ms-st notified": "due to unrunnable ms-st promoted",
    "referenced node nosuch does not exist":
        "the cluster has no node nosuch; check the name with `crm node show`",
    "target nodex not a node":
        "the cluster has no node nodex; check the name with `crm node show`",
    "resource vip is grouped, constraints should apply to the group":
        "vip cannot move without the rest of its group; name g1 in the constraint",
}  # fmt: skip
COROSYNC = {
    "Could not initialize corosync configuration API error 2":
        "quorate does not answer on this node. Check `systemctl status quorate`.",
    "Failed to initialize the cmap API.":
        "quorate does not answer on this node. Check `systemctl status quorate`.",
    "Could not get node address for nodeid 9":
        "No node has the number 9. `crm_node --list` prints the numbers",
}  # fmt: skip


def reword(peer_output: str, table: Mapping[str, str]) -> tuple[str, set[str]]:
    """Return a peer's output as quorate words it, and the keys of the entries that applied."""
    applied = set()
    for theirs, ours in table.items():
        if theirs in peer_output:
            peer_output = peer_output.replace(theirs, ours)
            applied.add(theirs)
    return peer_output, applied
