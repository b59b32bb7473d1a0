"""What a service uses is compared, equal nodes raise no alarm, and a fact that is missing never passes for equal."""

from __future__ import annotations

import datetime
import errno
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from quorate.core.readiness import find_problems, find_unchecked, list_compared, runtime_paths
from quorate.host.readiness import digests, file_facts, look, packages, paths, trees
from quorate.host.readiness.units import Unit
from quorate.model.agents.packaged_units import list_mount_units, mount_unit_directory
from quorate.model.readiness import Candidate, CouldStart, Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.sentences import say
from quorate.model.words import LocalizedError, in_words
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


@pytest.mark.parametrize(
    ("on_standby", "words"),
    [
        ((write("conf/env", "TOKEN=new\n"),), "conf/env differs from the copy on n1, first in line 1"),
        ((write("conf/env", "TOKEN=old #1\n"),), "conf/env differs"),
        ((write("conf/env", ""),), "conf/env differs"),
        ((write("conf/env", "\0"),), "conf/env differs"),
        ((remove("conf/env"),), "conf/env is missing"),
        ((write("conf/extra", "PORT=81\n"),), "the service reads conf/extra"),
        ((write("conf/off", ""),), "does not start while conf/off exists"),
        ((write("units/shop.service", "[Service]\nExecStart=/bin/false\n"),), "units/shop.service differs"),
        ((write("units/limit.conf", "[Service]\nMemoryMax=1\n"),), "units/limit.conf changes the unit"),
        ((remove("units/shop.service"),), f"there is no unit {UNIT}"),
        ((link("units/shop.service", os.devnull),), f"the unit {UNIT} is masked"),
        ((write("app/1/bin/run", "#!/bin/bash\nexec serve\n", 0o755),), "app/current/bin/run differs"),
        ((write("app/1/bin/run", "#!/bin/sh\nexec serve\n"),), "app/current/bin/run has the mode 0644"),
        ((write("app/1/lib/views.py", "def index():\nreturn 1\n"),), "in 1 file: app/current/lib/views.py"),
        ((write("app/1/index.html", "served by n2", 0o600),), "in 1 file: app/current/index.html"),
        ((write("app/0/bin/run", "#!/bin/sh\nexec serve\n", 0o755), link("app/current", "0")), "leads to app/0"),
        (certify(*pem("shop", 2)), "conf/site.crt differs"),
        ((write("conf/site.key", pem("shop", 2)[1]),), "the key in conf/site.key does not belong"),
        ((write("conf/site.key", ""),), "conf/site.key differs"),
    ],
)
def test_a_difference_is_named(pair: Pair, on_standby: tuple[Change, ...], words: str) -> None:
    pair.changes["n2"] = on_standby
    assert words in "\n".join(pair.messages())


@pytest.mark.parametrize(
    ("on_active", "on_standby"),
    [
        ((), ()),
        ((write("jail/dev/log", ""), write("jail/dump.rdb", "data")), ()),
        ((write("units/50-quorate.conf", "[Service]\nRestart=no\n"),), (write("units/note.conf", "# nothing\n"),)),
        ((write("conf/extra", "# nothing\n"),), (write("conf/env", "# A comment\n\nTOKEN=old\n", 0o664),)),
        ((write("app/1/lib/__pycache__/views.pyc", "1"), write("app/1/app.log", "1"), write("app/1/count", "1")), ()),
        ((), (lambda root: (root / "app/1").rename(root / "app/copy"), link("app/current", "copy"))),
        (certify(*pem("shop", 1, "authority")), certify(*pem("shop", 2, "authority"))),
        ((write("conf/env", "FIRST=head -n1\n"),),) * 2,
        ((write("app/1/bin/run", "#!/bin/sh\nn1=5\n", 0o755),),) * 2,
        (certify(*pem("n1", 1)), certify(*pem("n2", 2))),
    ],
)
def test_equal_installations_raise_no_alarm(
    pair: Pair, on_active: tuple[Change, ...], on_standby: tuple[Change, ...]
) -> None:
    pair.changes = {"n1": on_active, "n2": on_standby}
    assert pair.messages() == []


def test_a_unit_that_was_removed_from_all_nodes_is_named(pair: Pair) -> None:
    pair.changes = dict.fromkeys(pair.changes, (remove("units/shop.service"),))
    assert pair.messages() == [f"systemd cannot load the unit {UNIT} (not-found): see `systemctl status {UNIT}`"]


def test_what_each_installation_generates_may_differ(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_facts, "_OWN_FILES", ("*/conf/site.*", "*/conf/env"))
    pair.changes["n2"] = (*certify(*pem("builder", 2)), write("conf/env", "TOKEN=random"))
    assert pair.messages() == []


def test_the_answer_lists_what_was_compared(pair: Pair) -> None:
    (comparison,) = list_compared(*pair.compare())
    assert comparison.items["units"] == (UNIT,) and comparison.items["directories"] == (f"{pair.root}/app/current",)
    assert {f"{pair.root}/conf/env", f"{pair.root}/units/shop.service"} < {*comparison.items["files"]}


def without(answer: Readiness, is_dropped: Callable[[ReadinessFact], bool]) -> Readiness:
    report = answer.services["shop"]
    facts = tuple(fact for fact in report.facts if not is_dropped(fact))
    return msgspec.structs.replace(answer, services={"shop": msgspec.structs.replace(report, facts=facts)})


@pytest.mark.parametrize(
    ("node", "kind"),
    [
        *(("n2", kind) for kind in ("path", "mode", "owner", "digest", "tree", "unit", "unit-files", "setting")),
        *(("n1", kind) for kind in ("digest", "unit-files")),  # as from release 0.5.0
    ],
)
def test_a_fact_that_a_node_withholds_is_not_checked(pair: Pair, node: str, kind: str) -> None:
    answers = {name: pair.ask(name, {}) for name in pair.changes}
    assert not find_unchecked(answers, {})
    answers[node] = without(answers[node], lambda fact: fact.kind == kind)
    assert [name for name, _ in find_unchecked(answers, {})] == [node]


@pytest.mark.parametrize(("path", "count"), [("/var/spool/mail/hold", 0), ("/var/spool/mail", 1)])
def test_a_standby_that_has_never_run_needs_no_queues(path: str, count: int) -> None:
    reports = {
        "n1": PrimitiveReport(is_active=True),
        "n2": PrimitiveReport(facts=(ReadinessFact("made", path, "made"),)),
    }
    answers = {node: Readiness(node=node, services={"shop": report}) for node, report in reports.items()}
    assert len(find_problems(answers, {}, NOW)) == count


def test_a_new_kind_of_fact_needs_a_counterpart() -> None:
    report = PrimitiveReport(facts=(ReadinessFact("novel", "thing", "1"),), is_active=True)
    answers = {
        "n1": Readiness(node="n1", services={"shop": report}),
        "n2": Readiness(node="n2", services={"shop": PrimitiveReport()}),
    }
    assert find_unchecked(answers, {}) == {("n2", say("readiness.unanswered", names=("thing",))): ("shop",)}


def test_a_file_that_only_the_running_process_names_is_compared(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    lines = iter(({"process 9": f"serve {pair.root}/late.cfg"}, {}))
    monkeypatch.setattr(look.network, "process_command_lines", lambda _: next(lines))
    pair.changes = {"n1": (write("late.cfg", "a\nb 1\n"),), "n2": (write("late.cfg", "a\nb 2\n"),)}
    assert pair.messages() == ["late.cfg differs from the copy on n1, first in line 2"]


@pytest.mark.parametrize(
    ("module", "bound"), [(digests, "READ_BYTES_MAX"), (trees, "ENTRIES_MAX"), (paths, "PATHS_MAX")]
)
def test_a_bound_is_not_passed_in_silence(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, module: object, bound: str
) -> None:
    monkeypatch.setattr(module, bound, 2)
    assert any("could not be read" in text or "only the first" in text for text in pair.messages())


@pytest.mark.parametrize("error", [LocalizedError("systemd is silent"), OSError(errno.EIO, "systemd is silent", "x")])
def test_a_unit_that_cannot_be_asked_for_is_not_checked(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def fail(_: object) -> Iterator[Unit]:
        raise error

    monkeypatch.setattr(look, "query_units", fail)
    assert "systemd is silent" in pair.messages()[0]


def test_a_digest_depends_on_the_key_and_no_fact_has_the_secret(pair: Pair) -> None:
    lines = digests.significant_lines("env", "TOKEN=old")
    assert len({digests.FileDigester(key, ()).digest_of_lines(lines) for key in (b"one", b"two")}) == 2
    pair.changes["n2"] = (write("conf/env", "TOKEN=hunter2\n"),)
    assert b"hunter2" not in msgspec.msgpack.encode(pair.compare())


@pytest.mark.parametrize("directory", ["/srv/data", "/srv/my-data", "/srv/100% é"])
def test_a_mount_unit_names_its_directory(directory: str) -> None:
    assert mount_unit_directory(list_mount_units(directory)[0]) == directory
