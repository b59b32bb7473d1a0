"""Decides which state keepalived would be in on this node, and which notify scripts it would call. It does no I/O.

Source: keepalived.conf(5), and the calls of keepalived 2.2.7 that tests/cluster/test_notify_calls.py compares.
"""

import re
import shlex

from ocf_contract import CONFIGURED, Failure

MASTER, BACKUP, FAULT, STOP = "MASTER", "BACKUP", "FAULT", "STOP"
KEYWORDS = ("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify")
OWNER_PRIORITY = 255
TRANSITIONS_MAX = 32  # If more wait for their scripts, the oldest are dropped.


def parse_tracks(name, text):
    """Return (subject, weight, whether it is reversed) for each word of a parameter. Raises Failure."""
    matches = [re.fullmatch(r"(.+?):(-?[0-9]{1,3})(:reverse)?", word) for word in text.split()]
    if not all(matches):
        raise Failure(CONFIGURED, f"{name}={text!r}: write NAME:WEIGHT[:reverse] for each")
    return [(match[1], int(match[2]), bool(match[3])) for match in matches]


def parse_scripts(text):
    """Return a dictionary for each instance and sync group in the parameter `scripts`. Raises Failure."""
    sections = []
    try:
        for word in shlex.split(text):
            key, _, value = word.partition("=")
            if key in ("instance", "group") and value:
                sections.append({"kind": key.upper(), "name": value, "priority": 100})
            elif not sections:
                raise ValueError("begin with instance=NAME or group=NAME")
            elif key == "priority" and re.fullmatch("[0-9]{1,3}", value):
                sections[-1][key] = int(value)
            elif key.removesuffix("_user") in KEYWORDS and value.strip():
                sections[-1][key] = shlex.split(value) if key in KEYWORDS else value
            else:
                raise ValueError(f"{word!r} is no valid setting")
    except ValueError as error:
        raise Failure(CONFIGURED, f"scripts: {error}") from None
    return sections


def effective_priority(priority, results):
    """Return a priority with its weights. A result is (weight, whether it is reversed, "1" or "0" or None)."""
    if priority == OWNER_PRIORITY:
        return priority
    for weight, is_reversed, verdict in results:
        if verdict == ("1" if weight > 0 else "0"):
            priority += -weight if is_reversed else weight
    return max(1, min(priority, OWNER_PRIORITY - 1))


def has_fault(results):
    return any(not weight and verdict == ("1" if is_reversed else "0") for weight, is_reversed, verdict in results)


class NodeState:
    """The state of one service on this node. Its attributes are stored as JSON between the agents' actions."""

    def __init__(self):
        self.settings = None  # The notifier's parameters.
        self.is_watched = False  # The notifier is running.
        self.is_leaving = False
        self.is_adopted = False  # keepalived has called the scripts for BACKUP or FAULT, whichever applies.
        self.name = ""  # The state that was entered last; "" after a boot.
        self.verdicts = {}  # By "KIND NAME". A check that is stopped keeps its last one.
        self.transitions = []  # Their scripts have not been called yet.

    def on_start(self):
        """Handle a start of the notifier or of the group's member."""
        self.is_leaving = False
        if self.name == STOP:
            self.name, self.verdicts = "", {}

    def adopt(self, name):
        """Take over from keepalived, which was master or not."""
        self.is_leaving, self.verdicts, self.transitions = False, {}, []
        self.name, self.is_adopted = (MASTER, False) if name == MASTER else (BACKUP, True)

    def advance(self, node):
        """Enter the states that follow from what `node` observes."""
        for kind, tracks in self.settings["tracks"].items():
            for subject, _, _ in tracks:
                if verdict := node.verdict(kind, subject):
                    self.verdicts[f"{kind} {subject}"] = verdict
        if self.name == STOP:
            return
        if node.is_holder:
            self._advance_holder()
        else:
            self._advance_standby(node)

    def _advance_holder(self):
        """Only the cluster judges a holder. The scripts must not stop a service while its address stays."""
        if self.name == FAULT or not (self.name or self.settings["is_owner"]):
            self._enter(BACKUP)
        self._enter(MASTER)

    def _advance_standby(self, node):
        results, was_master = self._results(), self.name == MASTER
        if self.is_leaving:
            name = STOP
        elif has_fault(results) or not node.has_carrier():
            name = FAULT
        elif was_master:
            name = STOP if node.is_leaving() else BACKUP
        elif any(not weight and verdict is None for weight, _, verdict in results):
            return
        elif not self.name and self.settings["is_owner"]:
            return  # Its first call is MASTER.
        else:
            name = BACKUP
        if self.is_adopted and name != STOP:
            self.name = name
        self._enter(name, released_ip=self.settings["ip"] if was_master else "")

    def _results(self, without=""):
        return [
            (weight, is_reversed, self.verdicts.get(f"{kind} {subject}"))
            for kind, tracks in self.settings["tracks"].items()
            if kind != without
            for subject, weight, is_reversed in tracks
        ]

    def _enter(self, name, released_ip=""):
        calls = list(self._calls(name)) if name != self.name else []
        # Even without a script, the dispatcher must see whether the address leaves, or it would repeat MASTER.
        if calls or (released_ip and name == BACKUP):
            transition = {"state": name, "calls": calls, "released_ip": released_ip}
            transition |= {key: self.settings[key] for key in ("patience", "is_secure")}
            self.transitions = [*self.transitions, transition][-TRANSITIONS_MAX:]
        self.name, self.is_adopted = name, False

    def _calls(self, name):
        """Yield the words and the user of each script that the change to a state calls."""
        sections, is_boot = self.settings["scripts"], not self.name
        if is_boot and all(weight for _, weight, _ in self.settings["tracks"]["checks"]):
            # A sync group that waits for no script is in its first state before its instances are.
            if name == BACKUP:
                sections = sorted(sections, key=lambda section: section["kind"] != "GROUP")
            elif name == MASTER:
                sections = [section for section in sections if section["kind"] != "GROUP"]
        results = self._results(without="checks" if is_boot else "")  # keepalived has no result of a script yet.
        for section in sections:
            priority = 0 if section["kind"] == "GROUP" else effective_priority(section["priority"], results)
            generic_arguments = [section["kind"], section["name"], name, str(priority)]
            for keyword, arguments in ((f"notify_{name.lower()}", []), ("notify", generic_arguments)):
                if keyword in section:
                    yield [*section[keyword], *arguments], section.get(f"{keyword}_user", "")
