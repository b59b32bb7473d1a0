"""Two installations of one service in temporary directories, and the changes that make them differ."""

from __future__ import annotations

import datetime
import shutil
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from quorate.core.readiness import find_problems, find_unchecked, runtime_paths
from quorate.host.readiness import look, packages, paths, trees
from quorate.host.readiness.units import Unit
from quorate.model.readiness import Candidate, CouldStart, Look, Readiness, ReadinessFact
from quorate.model.words import in_words
from quorate.tools.commands import node_comparison

NOW = 1_800_000_000
UNIT = "shop8.2"  # A dot does not begin a unit's suffix.
Change = Callable[[Path], object]


def write(name: str, text: str, mode: int = 0o644) -> Change:
    def change(root: Path) -> None:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text.replace("@", str(root)))
        (root / name).chmod(mode)

    return change


def link(name: str, target: str) -> Change:
    def change(root: Path) -> None:
        (root / name).unlink(missing_ok=True)
        (root / name).symlink_to(target)

    return change


def remove(name: str) -> Change:
    return lambda root: (root / name).unlink()


def pem(name: str, key_number: int, issuer: str = "") -> tuple[str, str]:
    """Return a certificate and its key. Without `issuer`, it is self-signed."""
    key = ec.derive_private_key(key_number, ec.SECP256R1())
    subject, signer = (x509.Name([x509.NameAttribute(x509.OID_COMMON_NAME, text)]) for text in (name, issuer or name))
    begin = datetime.datetime.fromtimestamp(NOW - 86_400, datetime.UTC)
    builder = x509.CertificateBuilder(signer, subject, key.public_key(), 1, begin, begin + datetime.timedelta(days=99))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return builder.sign(key, hashes.SHA256()).public_bytes(form[0]).decode(), key.private_bytes(*form).decode()


def certify(certificate: str, key: str) -> tuple[Change, ...]:
    return write("conf/site.crt", certificate), write("conf/site.key", key)


STOCK = (
    write("units/shop.service", "[Service]\nExecStart=@/app/current/bin/run @/conf/shop.conf\n"),
    write(
        "conf/shop.conf",
        "port = 80\npassword = old\ncert site.crt\nkey site.key\nchroot @/jail\nurl db://a:old\\x40db\n",
    ),
    write("conf/env", "TOKEN=old\n"),
    write("app/1/bin/run", "#!/bin/sh\nexec serve\n", 0o755),
    write("app/1/lib/views.py", "def index():\n    return 1\n"),
    write("app/1/index.html", "served by NODE"),
    link("app/current", "1"),
    lambda root: (root / "jail/dev").mkdir(parents=True),
    *certify(*pem("shop", 1)),
)


class Pair:
    """Two nodes that take turns in one directory. n1 runs the service."""

    def __init__(self, root: Path) -> None:
        self.root, self.changes = root, {"n1": (), "n2": ()}

    def query_units(self, names: tuple[str, ...], with_parts: bool = True) -> tuple[Unit, ...]:
        assert names == (f"{UNIT}.service",)
        program = f"{self.root}/app/current/bin/run"
        properties = {
            "FragmentPath": f"{self.root}/units/shop.service",
            "DropInPaths": sorted(map(str, self.root.glob("units/*.conf"))),
            "ExecStart": [(program, [program, "$CONFIG"], False)],
            "Environment": [f"CONFIG={self.root}/conf/shop.conf"],
            "EnvironmentFiles": [(f"{self.root}/conf/env", False), (f"{self.root}/conf/extra", True)],
            "Conditions": [("ConditionPathExists", False, True, f"{self.root}/conf/off", 0)],
        }
        return (Unit(name=names[0], load_state="loaded", properties=properties),)

    def ask(self, node: str, also: dict[str, tuple[tuple[str, str], ...]]) -> Readiness:
        shutil.rmtree(self.root, ignore_errors=True)
        for change in (*STOCK, write("app/1/index.html", f"served by {node}"), *self.changes[node]):
            change(self.root)
        candidate = Candidate(id="shop", standard="systemd", agent=UNIT, is_active=node == "n1")
        request = Look(node=node, candidates=(candidate,), salt=b"key", marks=(node,), also=also, with_agents=False)
        return look.collect_readiness(request)

    def compare(self) -> tuple[dict[str, Readiness], dict[str, Readiness]]:
        answers = {node: self.ask(node, {}) for node in self.changes}
        return answers, node_comparison._follow_up({}, answers, CouldStart(services=(), salt=b"key"), 60, [])

    def messages(self) -> list[str]:
        answers, details = self.compare()
        messages = [problem.localized_message for problem in find_problems(answers, details, NOW)]
        messages += (message for _, message in find_unchecked(answers, details))
        messages += (message for answer in answers.values() for message in answer.services["shop"].not_inspected)
        return [in_words(message).replace(f"{self.root}/", "") for message in messages]


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Pair:
    nodes = Pair(tmp_path / "node")
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr(runtime_paths, "_RUNTIME_DIRECTORIES", ())
    monkeypatch.setattr(runtime_paths, "_VOLATILE_DIRECTORIES", ())
    monkeypatch.setattr(trees, "_NO_TREE", trees.re.compile(r"(?!.*/app/).*"))
    for module in (packages, look.network, look.permissions, look.machine):
        monkeypatch.setattr(module, "output", lambda _: "")
    monkeypatch.setattr(look, "query_units", nodes.query_units)
    monkeypatch.setattr(
        node_comparison,
        "_ask_nodes",
        lambda _, requests, *__: {node: nodes.ask(node, request.also) for node, request in requests.items()},
    )
    return nodes


def without(answer: Readiness, is_dropped: Callable[[ReadinessFact], bool]) -> Readiness:
    report = answer.services["shop"]
    facts = tuple(fact for fact in report.facts if not is_dropped(fact))
    return msgspec.structs.replace(answer, services={"shop": msgspec.structs.replace(report, facts=facts)})
