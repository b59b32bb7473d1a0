"""`random_requests.py USER SEED SECONDS` runs inside a node and sends it random input as the given local user.

The input covers everything that a user can send: manager requests with valid and invalid values, commands with
arguments, expensive XPath queries and patterns, large documents, and abandoned connections. The seed determines all of
it. The script prints JSON with the count of each result code per kind of input, and an example of each command.
"""

from __future__ import annotations

import json
import os
import random
import socket
import struct
import subprocess
import sys
import time
import typing
from collections import Counter
from typing import Any

import msgspec
from asking import MANAGER, become

from quorate.host import clock
from quorate.model.messages import protocol

PAUSE_SECONDS = 0.05
ANSWER_SECONDS = 20
COMMAND_SECONDS = 60
KEPT_MAX = 20  # connections left open with an incomplete request

NODES = ("n1", "n2", "n3", "n9")
RESOURCES = ("web", "db", "none")
OPTIONS = (
    "batch-limit",
    "enable-acl",
    "stonith-enabled",
    "maintenance-mode",
    "stop-all-resources",
    "passwd",
    "target-role",
    "colour",
)
SEARCHES = (
    "/cib",
    "//nvpair",
    "//nvpair[@name='passwd']",
    "//primitive[@id='web']",
    "//acl_role",
    "//lrm_resource[@id='web']",
    "//*[",
    "//@id",
    "//*[count(.//*[count(//*)>1])>1]",
    "//*[contains(string(//*[.=//*]),'a')]//*[count(//*//*)>3]",
    "//nvpair | " * 50 + "//nvpair",
)
PATTERNS = ("(a+)+$", "(a|a)*b", "((a{1,99}){1,99}){1,99}", "(x+x+)+y", "[", "fail-count-.*", ".*", r"(.)\1")
ODD = ("", " ", "\0", "\x07", "\ufffe", "\udcff", "a" * 100_000, "é" * 300, "-1", "'\"<&>", "a/b", "%s %d", "$x `y`")
AGENTS = (
    "ocf:heartbeat:Dummy",
    "ocf:x:x",
    "stonith:fence_laboratory",
    "stonith:true",
    "stonith:../bin/true",
    "stonith:../../usr/bin/touch",
    "ocf:../../../../bin:true",
    "ocf:heartbeat:../../../../../bin/true",
    "lsb:../../bin/true",
    "systemd:../x",
    "service:/bin/true",
    "ocf::",
)
SECTIONS = (
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "acls",
    "alerts",
    "status",
    "configuration",
    "all",
    "none",
)
DOCUMENTS = (
    '<crm_config><cluster_property_set id="o"><nvpair id="o-{0}" name="{1}" value="{2}"/></cluster_property_set></crm_config>',
    '<nvpair id="o-{0}" name="{1}" value="{2}"/>',
    '<primitive id="{3}"><meta_attributes id="{3}-m"><nvpair id="{3}-m-t" name="target-role" value="{4}"/></meta_attributes></primitive>',
    '<resources><primitive id="new-{0}" class="ocf" provider="heartbeat" type="Dummy"/></resources>',
    '<acls><acl_role id="operator"><acl_permission id="w-all" kind="write" xpath="/cib"/></acl_role></acls>',
    '<acls><acl_target id="rita"><role id="operator"/></acl_target></acls>',
    '<alerts><alert id="a" path="/bin/true"/></alerts>',
    '<node id="1" uname="{5}"><instance_attributes id="s"><nvpair id="s-s" name="standby" value="on"/></instance_attributes></node>',
    '<node_state id="1" uname="{5}" in_ccm="false" crmd="offline"/>',
    '<diff format="2"><change operation="delete" path="/cib/configuration/{6}"/></diff>',
    '<diff format="2"><change operation="modify" path="//*[count(//*)>1]"/></diff>',
    '<!DOCTYPE x [<!ENTITY a "b">]><x>&a;</x>',
    "<a>" * 5_000,
    "<",
    "",
)
COMMANDS = (
    "crm_mon -1",
    "crm_mon -1rfA --output-as=xml",
    "crm status",
    "crm configure show",
    "crm_resource -L",
    "crm_resource -r {3} --locate",
    "crm_resource -r {3} --cleanup",
    "crm_resource --refresh",
    "crm_resource -r {3} -m -p target-role -v {4}",
    "crm resource stop {3}",
    "crm_resource -r {3} --ban",
    "crm_resource -r {3} --fail -N {5}",
    "crm_resource --wait --timeout 1",
    "cibadmin --query",
    "cibadmin --query --xpath {7}",
    "cibadmin --delete --xpath {7}",
    "cibadmin --delete-all --xpath {7}",
    "cibadmin --erase --force",
    "cibadmin --modify --allow-create --xml-text {8}",
    "cibadmin --replace --force --xml-text {8}",
    "cibadmin --upgrade --force",
    "cibadmin --query --user root",
    "crm_attribute -n {1} -v {2}",
    "crm_attribute -n {1} --query",
    "crm_attribute -N {5} -n {1} -v {2}",
    "crm_attribute --pattern {9} -t status --delete",
    "attrd_updater -n {1} -U {2}",
    "attrd_updater -n {1} -Q -A",
    "crm_standby -v on -N {5}",
    "stonith_admin --list-registered",
    "stonith_admin --confirm {5}",
    "stonith_admin --history {5}",
    "crm_node --list",
    "crm_node --force --remove {5}",
    "crm_failcount -D -r {3} -N {5}",
    "crm_simulate -sL",
    "crm_verify -L -V",
    "crm_diff -o {0} -n {1}",
    "crm configure property {1}={2}",
    "crm configure delete {3}",
    "crm_ticket --info",
    "crm_shadow --create {0} --batch",
    "crmadmin -D",
    "crm_shadow --create ../../{0} --batch",
    "crm_resource --show-metadata={10}",
    "crm ra info {10}",
    "stonith_admin --metadata --agent={10}",
    "quorate status",
    "quorate history",
    "quorate stop --force",
    "quorate set token_ms=1",
    "nonsense",
)


class Person:
    def __init__(self, seed: str) -> None:
        self.draw = random.Random(seed)
        self.told: Counter[str] = Counter()
        self.examples: dict[str, str] = {}
        self._kept: list[socket.socket] = []
        self._number = 0

    def once(self) -> None:
        actions = (self.ask, self.order, self.burst, self.leave_half, self.send_much, self.send_wide, self.send_rubbish)
        (act,) = self.draw.choices(actions, (60, 25, 4, 5, 2, 2, 4))
        try:
            act()
        except TimeoutError:
            self.told[f"{act.__name__}: no answer in time"] += 1
        except OSError as error:
            self.told[f"{act.__name__}: {type(error).__name__}"] += 1

    def text(self) -> str:
        pool = self.draw.choice((NODES, RESOURCES, OPTIONS, SEARCHES, PATTERNS, ODD, SECTIONS))
        return self.draw.choice(pool)

    def filled(self, form: str) -> str:
        pick = self.draw.choice
        number = str(self.draw.randrange(1000))
        values = [
            number,
            pick(OPTIONS),
            pick((number, "true", "false")),
            pick(RESOURCES),
            pick(("Started", "Stopped")),
            pick(NODES),
        ]
        for index, value in enumerate((*values, pick(SECTIONS), pick(SEARCHES), "", pick(PATTERNS), pick(AGENTS))):
            form = form.replace(f"{{{index}}}", value)
        return form

    def value(self, name: str, kind: Any) -> Any:
        if self.draw.random() < 0.1:
            return self.text()  # possibly of the wrong type
        if type(None) in typing.get_args(kind) and self.draw.random() < 0.4:
            return None
        kinds = typing.get_args(kind) or (kind,)
        known: dict[str, tuple[Any, ...]] = {
            "node": NODES,
            "target": NODES,
            "resource": RESOURCES,
            "section": SECTIONS,
            "xpath": SEARCHES,
            "word": ("now", "no"),
            "kind": (
                "modify",
                "create",
                "replace",
                "delete",
                "delete-all",
                "patch",
                "upgrade",
                "erase",
                "bump",
                "test",
            ),
            "name": (*OPTIONS, *PATTERNS),
            "action": ("off", "reboot", "on"),
            "agent": AGENTS,
            "user": ("", "", "root", "hacluster"),
            "groups": ((), ("root",)),
        }
        if name == "xml":
            return self.filled(self.draw.choice(DOCUMENTS)).encode("utf-8", "replace")
        if name in known:
            return self.draw.choice(known[name])
        if bool in kinds:
            return self.draw.random() < 0.5
        if int in kinds:
            return self.draw.choice((0, 1, 1000, -1, 2**31, 2**63 - 1))
        return self.text()

    def request(self) -> tuple[str, bytes]:
        kind = self.draw.choice(typing.get_args(protocol.Request))
        hints = typing.get_type_hints(kind)
        fields = zip(kind.__struct_fields__, kind.__struct_encode_fields__, strict=True)
        values = {key: self.value(key, hints[name]) for name, key in fields if key != "serial"}
        self._number += 1
        if "request" in values:
            values["request"] = f"{os.getpid()}-{self._number}"
        values |= {"type": kind.__struct_config__.tag, "serial": self._number}
        if "timeout_ms" in values:
            values["timeout_ms"] = 1000
        printable = {
            name: value.encode("utf-8", "replace").decode() if isinstance(value, str) else value
            for name, value in values.items()
        }
        return kind.__name__, msgspec.msgpack.encode(printable)

    def connection(self) -> socket.socket:
        client = socket.socket(socket.AF_UNIX)
        client.settimeout(ANSWER_SECONDS)
        client.connect(MANAGER)
        return client

    def ask(self) -> None:
        name, data = self.request()
        with self.connection() as connection:
            connection.sendall(struct.pack(">I", len(data)) + data)
            self.told[f"{name}: {self.answer(connection)}"] += 1

    def answer(self, connection: socket.socket) -> int:
        with connection.makefile("rb") as stream:  # `recv` with a timeout may return only part of a long reply
            header = stream.read(4)
            data = stream.read(struct.unpack(">I", header)[0]) if len(header) == 4 else b""
            if not data:
                raise ConnectionResetError
            return getattr(protocol.decode_answer(data), "rc", 0)

    def order(self) -> None:
        forms = (self.draw.choice(DOCUMENTS) if word == "{8}" else word for word in self.draw.choice(COMMANDS).split())
        words = [self.filled(form) for form in forms]
        try:
            result = subprocess.run(
                words, stdin=subprocess.DEVNULL, capture_output=True, timeout=COMMAND_SECONDS, check=False
            )
            outcome, stderr = str(result.returncode), result.stderr.decode(errors="replace").strip()
            self.examples.setdefault(f"{words[0]}: {outcome}", f"{' '.join(words)[:100]!r} said {stderr[:150]!r}")
            if "Traceback" in stderr:
                outcome = f"traceback {words[:6]}: {stderr[-600:]}"
        except subprocess.TimeoutExpired:
            outcome = f"no end {words[:6]}"
        except OSError as error:
            outcome = type(error).__name__
        self.told[f"{words[0]}: {outcome}"] += 1

    def burst(self) -> None:
        """Send many requests without reading any reply."""
        with self.connection() as connection:
            for _ in range(self.draw.randrange(100)):
                data = self.request()[1]
                connection.sendall(struct.pack(">I", len(data)) + data)

    def leave_half(self) -> None:
        connection = self.connection()
        connection.sendall(
            struct.pack(">I", self.draw.randrange(1, 60 << 20)) + bytes(self.draw.choice((0, 10, 100_000, 4 << 20)))
        )
        self._kept.append(connection)
        if len(self._kept) > KEPT_MAX:
            self._kept.pop(0).close()

    def send_much(self) -> None:
        """Send a large, well-formed document."""
        pair = self.filled('<nvpair id="big-%d" name="batch-limit" value="{2}"/>')
        pairs = "".join(pair % number for number in range(self.draw.choice((500, 1500, 5000, 50_000))))
        self._change(
            "large document", f'<crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>'
        )

    def send_wide(self) -> None:
        """Send expensive elements: very many attributes, a very long ID or value, or very many references."""
        number = self.draw.choice((1_000, 25_000, 200_000))
        attributes = " ".join(f'a{each}="1"' for each in range(number))
        forms = (
            f'<nvpair id="o-b" name="batch-limit" value="1" {attributes}/>',
            f'<nvpair id="{"x" * number * 10}" name="batch-limit" value="1"/>',
            f'<nvpair id="o-b" name="batch-limit" value="{"9" * number * 10}"/>',
            '<nvpair id-ref="o-b"/>' * number,
        )
        pairs = self.draw.choice(forms)
        self._change(
            "wide document", f'<crm_config><cluster_property_set id="o">{pairs}</cluster_property_set></crm_config>'
        )

    def _change(self, what: str, xml: str) -> None:
        self._number += 1
        key = f"{os.getpid()}-{self._number}"
        change = protocol.CibChange(
            serial=1, request=key, kind="modify", section="crm_config", xml=xml.encode(), allow_create=True
        )
        data = protocol.encode(change)
        with self.connection() as connection:
            connection.sendall(struct.pack(">I", len(data)) + data)
            self.told[f"{what}: {self.answer(connection)}"] += 1

    def send_rubbish(self) -> None:
        with self.connection() as connection:
            data = self.draw.randbytes(self.draw.randrange(1, 2000))
            connection.sendall(self.draw.choice((data, struct.pack(">I", len(data)) + data, b"\xff" * 8)))
            self.told["rubbish"] += 1


def main(user: str, seed: str, seconds: str) -> None:
    become(user)
    person, end = Person(f"{user}-{seed}"), clock.now() + int(float(seconds) * 1e9)
    while clock.now() < end:
        person.once()
        time.sleep(PAUSE_SECONDS)
    print(json.dumps([person.told, person.examples]))


if __name__ == "__main__":
    main(*sys.argv[1:])
