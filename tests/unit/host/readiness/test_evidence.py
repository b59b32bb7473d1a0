"""What a service uses is compared, equal nodes raise no alarm, and a fact that is missing never passes for equal."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator

import msgspec
import pytest

from quorate.core.readiness import find_problems, find_unchecked, list_compared
from quorate.host.readiness import digests, file_facts, look, paths, trees
from quorate.host.readiness.units import Unit
from quorate.model.agents.packaged_units import list_mount_units, mount_unit_directory
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from .installations import NOW, UNIT, Change, Pair, certify, link, pem, remove, without, write
from .installations import pair as pair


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


def test_a_unit_that_an_older_node_has_not_found_is_not_checked() -> None:
    facts = {
        "n1": (ReadinessFact("unit", "web", "present"), ReadinessFact("unit-files", "web", "/etc/web.service")),
        "n2": (ReadinessFact("unit", "web", ""),),
    }
    answers = {
        node: Readiness(node=node, services={"web": PrimitiveReport(facts=facts[node], is_active=node == "n1")})
        for node in facts
    }
    assert [node for node, _ in find_unchecked(answers, {})] == ["n2"]
