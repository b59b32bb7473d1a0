"""Fake nodes with secret stores, shared by test_cibsecret.py and other test files."""

from __future__ import annotations

import io
from collections.abc import Mapping
from pathlib import Path

from lxml import etree

from quorate.host.secrets import SecretError, SecretStore
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers
from quorate.tools import pacemaker_commands
from quorate.tools.failure import CommandFailed
from quorate.tools.invocation import capturing_invocation

CIB = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes/><resources><primitive id="f" class="stonith" type="fence_x"><instance_attributes id="f-p">
<nvpair id="f-p-login" name="login" value="admin"/><nvpair id="f-p-key" name="key" value="plain"/></instance_attributes>
</primitive></resources><constraints/></configuration><status/></cib>"""


class Nodes:
    """A secret store per node, called directly. `seen` records the CIB's value of `key` at each write to a store."""

    def __init__(self, place: Path) -> None:
        self.cib = place / "cib.xml"
        self.cib.write_text(CIB)
        self.stores = {name: SecretStore(place / name) for name in ("n1", "n2", "n3")}
        self.down: set[str] = set()
        self.seen: list[str | None] = []

    def errand(
        self, _: Mapping[str, str], work: peer_requests.PeerTask, nodes: tuple[str, ...] | None, **__: object
    ) -> PeerAnswers:
        if "n1" in self.down:
            raise CommandFailed(102, "The cluster is not running on this node")
        answers = {}
        for name in self.stores if nodes is None else nodes:
            if name in self.down:
                answers[name] = peer_requests.refusal_answer(peer_requests.NODE_OFFLINE_PROBLEM)
                continue
            try:
                match work:
                    case peer_requests.StoreSecretsRequest():
                        self.seen.append(self.parameter("key"))
                        answer: object = self.stores[name].merge(work.secrets)
                    case peer_requests.ReadSecretRequest():
                        answer = self.stores[name].get(work.resource, work.parameter)
                    case _:
                        answer = self.stores[name].all_secrets()
                answers[name] = NodeAnswer(data=peer_requests.encode(answer))
            except SecretError as error:
                answers[name] = peer_requests.refusal_answer(error.localized_message)
        return PeerAnswers(node="n1", answers=answers)

    def parameter(self, name: str) -> str | None:
        found = etree.parse(self.cib).getroot().find(f".//primitive/instance_attributes/nvpair[@name='{name}']")
        return None if found is None else found.get("value")

    def run(self, *words: str, stdin: bytes = b"") -> tuple[int, str, str]:
        call, out, err = capturing_invocation("cibsecret", *words, environ={"CIB_file": str(self.cib)}, stdin=stdin)
        code = pacemaker_commands.execute(call)
        assert isinstance(out, io.StringIO)
        return code, out.getvalue(), err.getvalue()
