"""The check sees what lies beside a service's state, reads no file that could harm it, and believes no node of 0.5.0 too much."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.core.readiness import find_problems, find_unchecked
from quorate.host.readiness import digests, file_facts, paths, unit_commands
from quorate.host.readiness.units import Unit
from quorate.model.comparison import DATA
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.words import LocalizedError
from quorate.peer_requests.readiness import _for_old_sender

from .installations import NOW, Change, Pair, link, pem, remove, without, write
from .installations import pair as pair

SHARED_SETTINGS = (write("shared/.env", "TOKEN=old\n"), link("app/1/.env", "../../shared/.env"))
INCLUDES = (write("conf/env", "PARTS=@/parts/*.conf\n"), write("parts/a.conf", "port 80\n"))


@pytest.mark.parametrize(
    ("on_both", "on_standby", "words"),
    [
        (SHARED_SETTINGS, write("shared/.env", "TOKEN=new\n"), "app/current/.env"),
        (SHARED_SETTINGS, remove("shared/.env"), "app/current/.env"),
        ((write("app/1/config.json", "[1]"),), write("app/1/config.json", "[2]"), "app/current/config.json"),
        ((write("app/1/cache/__init__.py", "a = 1"),), remove("app/1/cache/__init__.py"), "cache/__init__.py"),
        ((write("app/1/lib/libshop.so.1", "\0a"),), write("app/1/lib/libshop.so.1", "\0b"), "libshop.so.1"),
        (INCLUDES, write("parts/b.conf", "port 81\n"), "parts/b.conf"),
    ],
)
def test_a_difference_is_named(pair: Pair, on_both: tuple[Change, ...], on_standby: Change, words: str) -> None:
    pair.changes = {"n1": on_both, "n2": on_both}
    assert pair.messages() == []
    pair.changes["n2"] = (*on_both, on_standby)
    assert words in "\n".join(pair.messages())


@pytest.mark.parametrize("name", ["app/1/bin/run", "conf/shop.conf", "conf/env"])
def test_a_start_creates_a_directory_but_not_what_is_installed_in_it(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    created = [f"{pair.root}/{directory}" for directory in ("app", "conf", "jail")]
    monkeypatch.setattr(Unit, "list_created_directories", lambda _: iter(created))
    pair.changes["n2"] = (lambda root: (root / "jail").rename(root / "other"),)
    assert pair.messages() == []
    pair.changes["n2"] = (remove(name),)
    assert f"{os.path.basename(name)} is missing" in "\n".join(pair.messages())


def list_digests(path: Path, disks: tuple[str, ...] = ()) -> list[str]:
    facts = file_facts.path_facts(str(path), "", digests.FileDigester(b"key", ()), disks)
    return [fact.value for fact in facts if fact.kind == "digest"]


@pytest.mark.parametrize(("name", "is_data"), [("config.yml", False), ("counter", True)])
def test_settings_in_a_daemons_directory_are_not_its_state(
    pair: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, is_data: bool
) -> None:
    monkeypatch.setattr(file_facts, "_is_daemon_state", lambda *_: True)
    (tmp_path / name).write_text("1")
    assert (list_digests(tmp_path / name) == [DATA]) == is_data


def test_a_link_to_a_generated_certificate_may_differ(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_facts, "_OWN_FILES", ("*/snakeoil.*",))
    for number, node in enumerate(pair.changes, 1):
        texts = dict(zip(("crt", "key"), pem(f"builder{number}", number), strict=True))
        pair.changes[node] = (
            *(write(f"snakeoil.{suffix}", text) for suffix, text in texts.items()),
            *(link(f"conf/site.{suffix}", f"../snakeoil.{suffix}") for suffix in texts),
        )
    assert pair.messages() == []


def test_a_large_file_on_a_shared_disk_is_not_read_through_a_link(
    pair: Pair, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write("disk/shop.war", "\0")(tmp_path)
    link("shop.war", "disk/shop.war")(tmp_path)
    monkeypatch.setattr(digests.FileDigester, "digest_of_bytes", lambda _, path: pytest.fail(f"{path} was read"))
    assert list_digests(tmp_path / "shop.war", (f"{tmp_path}/disk",)) == [DATA]


def test_a_file_is_read_only_as_far_as_its_size() -> None:
    """Some files of the kernel have no size and no end, and a service's user can link to them."""
    assert paths.read_text_file("/proc/self/status") == ""


def test_an_environment_file_must_be_a_small_regular_file(tmp_path: Path) -> None:
    (tmp_path / "large").write_text("A=1\n" * paths.FILE_BYTES_MAX)
    with pytest.raises(LocalizedError):
        unit_commands.resolve_command({"EnvironmentFiles": [(f"{tmp_path}/large", False)]})
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(LocalizedError):
        unit_commands.resolve_command({"EnvironmentFiles": [(f"{tmp_path}/pipe", False)]})
    assert not unit_commands.resolve_command({"EnvironmentFiles": [(os.devnull, False)]}).environment


def as_release_0_5(answer: Readiness, unit_state: str) -> Readiness:
    """Return the facts that release 0.5.0 has too. It finds no unit that has a dot in its name, or that is generated."""
    new_kinds = ("digest", "lines", "link", "optional", "tree", "unit-files", "unit-parts", "certificate-key", "key")
    report = without(answer, lambda fact: fact.kind in new_kinds).services["shop"]
    facts = (msgspec.structs.replace(fact, value=unit_state) if fact.kind == "unit" else fact for fact in report.facts)
    return Readiness(node=answer.node, services={"shop": PrimitiveReport(facts=(*facts,), is_active=report.is_active)})


@pytest.mark.parametrize("unit_state", ["present", ""])
@pytest.mark.parametrize("old_node", ["n1", "n2"])
def test_an_equal_node_of_release_0_5_is_only_not_checked(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, old_node: str, unit_state: str
) -> None:
    ask = pair.ask

    def list_echoes(items: tuple[tuple[str, str], ...]) -> Iterator[ReadinessFact]:
        """It answers a question that it does not know as if the thing were absent."""
        return (ReadinessFact(kind, name) for kind, name in items if kind != "path")

    def ask_mixed(node: str, also: dict[str, tuple[tuple[str, str], ...]]) -> Readiness:
        if node != old_node:
            return ask(node, also)
        known = {name: tuple(item for item in items if item[0] == "path") for name, items in also.items()}
        report = as_release_0_5(ask(node, known), unit_state).services["shop"]
        facts = (*report.facts, *list_echoes(also.get("shop", ())))
        return Readiness(node=node, services={"shop": msgspec.structs.replace(report, facts=facts)})

    monkeypatch.setattr(pair, "ask", ask_mixed)
    answers, details = pair.compare()
    assert [problem.localized_message.code for problem in find_problems(answers, details, NOW)] == []
    assert old_node in {node for node, _ in find_unchecked(answers, details)}


def test_a_sender_of_release_0_5_learns_only_of_units_that_are_missing() -> None:
    facts = (ReadinessFact("unit", "php8.2-fpm", "present"), ReadinessFact("unit", "shop", ""))
    assert _for_old_sender(PrimitiveReport(facts=facts)).facts == facts[1:]
