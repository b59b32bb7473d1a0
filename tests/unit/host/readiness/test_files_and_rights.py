"""Rights to write, enabled extensions, the files beside a compared file, and links that users own."""

from __future__ import annotations

import contextlib
import mmap
import os
import pwd
import re
import struct
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.core.readiness import find_problems, find_unchecked, follow_up_requests, list_compared, runtime_paths
from quorate.host.readiness import look, packages, paths, running_code, service_paths, side_files, written_paths
from quorate.host.readiness.digests import FileDigester
from quorate.host.readiness.file_facts import directory_content_facts, path_facts, service_path_facts
from quorate.host.readiness.regular_files import read_small_file
from quorate.model.comparison import Comparison
from quorate.model.readiness import Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.words import in_words
from quorate.tools.commands.node_comparison import ReadinessCheckResult

USER = pwd.getpwnam("nobody")
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="it gives files to another user")


@pytest.fixture
def root(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A directory that other users can reach, and that the check takes for a lasting one."""
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr(runtime_paths, "_RUNTIME_DIRECTORIES", ())
    monkeypatch.setattr(runtime_paths, "_VOLATILE_DIRECTORIES", ())
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        os.chmod(directory, 0o755)
        yield Path(directory)


def answers_of(on_active: Iterable[ReadinessFact], on_standby: Iterable[ReadinessFact]) -> dict[str, Readiness]:
    return {
        node: Readiness(node=node, services={"app": PrimitiveReport(facts=tuple(facts), is_active=node == "n1")})
        for node, facts in (("n1", on_active), ("n2", on_standby))
    }


def warnings_of(answers: dict[str, Readiness], details: dict[str, Readiness] | None = None) -> str:
    problems = find_problems(answers, details or {}, 0)
    assert {problem.severity for problem in problems} <= {"warning"}
    return "\n".join(in_words(problem.localized_message) for problem in problems)


def facts_of(path: Path) -> list[ReadinessFact]:
    return list(path_facts(str(path), "", FileDigester(b"key", ()), digest_per_line=True))


def grant_by_acl(path: Path) -> None:
    entries = ((1, 7, 0), (2, 7, USER.pw_uid), (4, 5, 0), (16, 7, 0), (32, 5, 0))
    value = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    try:
        os.setxattr(path, "system.posix_acl_access", value)
    except OSError:
        pytest.skip("the file system has no ACLs")


@needs_root
@pytest.mark.parametrize("name", ["data/uploads", "site/media/pictures", "state/queue"])
@pytest.mark.parametrize("change", ["none", "owner", "mode", "open", "acl", "missing"])
def test_a_directory_that_the_service_writes(
    root: Path, monkeypatch: pytest.MonkeyPatch, name: str, change: str
) -> None:
    monkeypatch.setattr(written_paths, "_QUOTED_PATH", re.compile(r"'(/[^']+)'"))
    monkeypatch.setattr(written_paths, "_STATE_DIRECTORY", re.compile(r".*/state"))
    (directory := root / name).mkdir(parents=True)
    os.chown(directory, USER.pw_uid, 0)
    (root / "site").mkdir(exist_ok=True)
    (root / "site/index.php").write_text(f"<?php save('{root}/data/uploads/' . $name);")
    arguments = (("nobody", ""), (f"{root}/state",), (f"{root}/site",))
    assert list(written_paths.written_path_facts(*arguments, (str(directory),))) == []
    answers = answers_of(written_paths.written_path_facts(*arguments, ()), ())
    if change in ("owner", "open", "acl"):
        os.chown(directory, 0, 0)
    directory.chmod({"mode": 0o555, "open": 0o777}.get(change, 0o755))
    if change == "acl":
        grant_by_acl(directory)
    if change == "missing":
        directory.rmdir()
    request = Look(node="n2", candidates=(), salt=b"key", also=follow_up_requests(answers)["n2"])
    text = warnings_of(answers, {"n2": look.collect_readiness(request)})
    if change in ("owner", "mode"):
        assert f"the user nobody cannot write {directory}, but can on n1" in text
    elif change == "missing" and name != "state/queue":
        assert f"{directory} is missing" in text
    else:
        assert text == ""


@pytest.mark.parametrize(("program", "server"), [("libphp8.2.so", "apache2"), ("php-fpm8.2", "fpm")])
def test_the_enabled_extensions_of_php(root: Path, monkeypatch: pytest.MonkeyPatch, program: str, server: str) -> None:
    places = (f"{root}/{{version}}/{{server}}/php.ini", f"{root}/{{version}}/{{server}}/conf.d")
    monkeypatch.setattr(service_paths, "_PHP_PLACES", (places,))
    (root / program).touch(0o755)
    (root / "mbstring.ini").write_text("extension=mbstring.so\n")
    (link := root / f"8.2/{server}/conf.d/20-mbstring.ini").parent.mkdir(parents=True)
    link.symlink_to(root / "mbstring.ini")
    finder = paths.ServicePathFinder()
    finder.add(str(root / program), "a module")
    service_paths.add_unnamed_paths(finder, (), (), ())
    on_active = list(service_path_facts(finder, (), FileDigester(b"key", ()), ()))
    assert warnings_of(answers_of(on_active, facts_of(link))) == ""
    link.unlink()
    assert f"{link} is missing" in warnings_of(answers_of(on_active, facts_of(link)))


@pytest.mark.parametrize(
    ("more_entries", "age_s", "is_reported"), [(b"old\0alice\0", 60, True), (b"", 60, False), (b"slack\0", 0, False)]
)
def test_a_table_that_is_older_than_its_source(
    root: Path, monkeypatch: pytest.MonkeyPatch, more_entries: bytes, age_s: int, is_reported: bool
) -> None:
    monkeypatch.setattr(side_files, "is_below", lambda *_: True)
    (root / "virtual").write_text("sales bob\n")
    (table := root / "virtual.db").write_bytes(content := bytes(512) + b"sales\0bob\0")
    on_active = facts_of(table)
    table.write_bytes(content + more_entries)
    os.utime(table, (0, table.stat().st_mtime - age_s))
    assert ("virtual.db is older than" in warnings_of(answers_of(on_active, facts_of(table)))) == is_reported


def test_a_journal_that_only_the_standby_has(root: Path) -> None:
    (zone := root / "db.example").write_text("@ SOA ns hostmaster 1 2 3 4 5\n")
    without_journal = facts_of(zone)
    (root / "db.example.jnl").write_bytes(b";BIND LOG")
    with_journal = facts_of(zone)
    assert f"has the journal {zone}.jnl" in warnings_of(answers_of(without_journal, with_journal))
    assert warnings_of(answers_of(with_journal, with_journal)) == ""
    assert warnings_of(answers_of(with_journal, without_journal)) == ""


@pytest.mark.parametrize(("user", "is_only_salt"), [("sensor", True), ("other", False)])
def test_salted_hashes_prove_no_other_password(root: Path, user: str, is_only_salt: bool) -> None:
    (file := root / "passwd").write_text("sensor:$7$101$c2FsdHNhbHQ+$aGFzaGhhc2hoYXNo/w==\n")
    on_active = facts_of(file)
    file.write_text(f"{user}:$7$101$b3RoZXJzYWx0$b3RoZXJoYXNoaGFz+w==\n")
    text = warnings_of(answers_of(on_active, facts_of(file)))
    assert "differs" in text
    assert ("may or may not be the same" in text) == is_only_salt


def test_the_answer_names_the_data_that_was_not_compared() -> None:
    items = {"files": ("/etc/a.conf",), "data": ("/var/lib/mosquitto/mosquitto.db", "/var/log/mosquitto")}
    compared = (Comparison(service="mqtt", node="n2", reference="n1", items=items),)
    result = ReadinessCheckResult(services=(), nodes=(), problems=(), unchecked=(), at=0, took_s=0, compared=compared)
    assert in_words(result.coverage()) == "1 file, but not the local data of mqtt in /var/lib/mosquitto"


@needs_root
@pytest.mark.parametrize(("directory_mode", "file_mode"), [(0o755, 0o600), (0o700, 0o644)])
@pytest.mark.parametrize(("target", "rest"), [("vault/secret", ""), ("vault", "/secret"), ("by-root", "")])
def test_a_link_gives_its_owner_no_more_rights(
    root: Path, directory_mode: int, file_mode: int, target: str, rest: str
) -> None:
    (root / "vault").mkdir()
    (secret := root / "vault/secret").write_text("word")
    (root / "by-root").symlink_to(secret)
    (root / "link").symlink_to(target)
    os.lchown(root / "link", USER.pw_uid, USER.pw_gid)
    path = f"{root}/link{rest}"
    assert read_small_file(path, 9) == b"word"
    secret.chmod(file_mode)
    secret.parent.chmod(directory_mode)
    assert {"unread", "digest"} & {fact.kind for fact in facts_of(Path(path))} == {"unread"}
    assert read_small_file(f"{root}/by-root", 9) == b"word"


def test_a_loop_of_links_ends(root: Path) -> None:
    (root / "loop").symlink_to("loop")
    with pytest.raises(OSError, match="symbolic links"):
        read_small_file(f"{root}/loop", 9)


def coverage_of(facts: Iterable[ReadinessFact]) -> str:
    file = ReadinessFact("digest", "/etc/a.conf", "1")
    compared = list_compared(answers_of((file, *facts), (file,)), {})
    result = ReadinessCheckResult(services=(), nodes=(), problems=(), unchecked=(), at=0, took_s=0, compared=compared)
    return in_words(result.coverage())


@pytest.mark.parametrize("count", [2, 3])
@pytest.mark.parametrize("limit", ["tree", "entries", "state", "state-entries", "quotes", "all-quotes"])
def test_the_answer_says_where_the_search_for_written_paths_has_ended(
    root: Path, monkeypatch: pytest.MonkeyPatch, limit: str, count: int
) -> None:
    monkeypatch.setattr(written_paths, "SEARCHED_ENTRIES_MAX" if limit.endswith("entries") else "_PATHS_MAX", 2)
    monkeypatch.setattr(written_paths, "_QUOTED_PATH", re.compile(r"'(/[^']+)'"))
    monkeypatch.setattr(written_paths, "_STATE_DIRECTORY", re.compile(r".*/site"))
    (site := root / "site").mkdir()
    for number in range(count):
        (directory := (root if "quotes" in limit else site) / str(number)).mkdir()
        directory.chmod(0o777)
        if "quotes" in limit:
            with (site / f"{number * (limit == 'all-quotes')}.php").open("a") as script:
                script.write(f"save('{directory}/');" * 3)
    uid = os.geteuid() or USER.pw_uid
    for entry in site.iterdir():
        os.chown(entry, uid, -1)
    site.chmod(0o555)
    named_paths, trees = ((str(site),), ()) if limit.startswith("state") else ((), (str(site),))
    facts = written_paths.written_path_facts((pwd.getpwuid(uid).pw_name,), named_paths, trees, ())
    assert (f"only a part of {site} was searched" in coverage_of(facts)) == (count > 2)


@pytest.mark.parametrize("count", [2, 3])
def test_the_answer_says_that_a_tree_has_more_scripts_than_were_searched(
    root: Path, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    monkeypatch.setattr(service_paths, "_SEARCHED_SOURCES_MAX", 2)
    monkeypatch.setattr(service_paths.trees, "_NO_TREE", re.compile("/"))
    for number in range(count):
        (root / f"{number}.php").touch()
    finder = paths.ServicePathFinder()
    finder.add(str(root), "a site")
    service_paths.add_unnamed_paths(finder, (), (), ())
    facts = service_path_facts(finder, (), FileDigester(b"key", ()), ())
    assert (f"only a part of {root} was searched" in coverage_of(facts)) == (count > 2)


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_quoted_path_on_a_server_is_left_alone(root: Path, monkeypatch: pytest.MonkeyPatch, is_remote: bool) -> None:
    monkeypatch.setattr(written_paths, "_QUOTED_PATH", re.compile(r"'(/[^']+)'"))
    monkeypatch.setattr(written_paths, "list_remote_directories", lambda: [f"{root}/share"] * is_remote)
    for name in ("site", "share"):
        (root / name).mkdir()
        (root / name).chmod(0o777)
    (root / "site/index.php").write_text(f"save('{root}/share/');")
    facts = written_paths.written_path_facts(("nobody",), (), (f"{root}/site",), ())
    assert [fact.name for fact in facts] == ([] if is_remote else [f"nobody {root}/share"])


def mount_read_only(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((0,) * 8 + (os.ST_RDONLY, 255)))


def test_uploads_on_a_read_only_file_system(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (root / "uploads").mkdir()
    (root / "uploads").chmod(0o777)
    answers = answers_of(written_paths.written_path_facts(("nobody",), (), (str(root),), ()), ())
    request = Look(node="n2", candidates=(), salt=b"key", also=follow_up_requests(answers)["n2"])
    assert warnings_of(answers, {"n2": look.collect_readiness(request)}) == ""
    mount_read_only(monkeypatch)
    assert f"{root}/uploads is on a read-only" in warnings_of(answers, {"n2": look.collect_readiness(request)})
    assert list(written_paths.written_path_facts(("nobody",), (), (str(root),), ())) == []


@pytest.mark.parametrize(("mode", "is_reported"), [(0o770, True), (0o755, False)])
def test_a_named_directory_on_a_read_only_file_system(
    root: Path, monkeypatch: pytest.MonkeyPatch, mode: int, is_reported: bool
) -> None:
    root.chmod(mode)
    writable = [*facts_of(root), *directory_content_facts((str(root),), ())]
    mount_read_only(monkeypatch)
    read_only = [*facts_of(root), *directory_content_facts((str(root),), ())]
    assert ("read-only" in warnings_of(answers_of(writable, read_only))) == is_reported
    assert warnings_of(answers_of(read_only, read_only)) == warnings_of(answers_of(read_only, writable)) == ""


@contextlib.contextmanager
def load_library(path: Path) -> Iterator[None]:
    path.write_bytes(b"\0code")
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ):
        yield


@pytest.mark.parametrize(
    ("content", "version", "severities"),
    [
        (b"\0code", "1", []),
        (b"", "1", ["error"]),
        (b"\0cod\0", "1", ["warning"]),
        (None, "1", ["warning"]),
        (b"\0newer", "2", []),
        (None, "2", []),
    ],
)
def test_a_library_that_the_service_has_loaded(
    root: Path, monkeypatch: pytest.MonkeyPatch, content: bytes | None, version: str, severities: list[str]
) -> None:
    monkeypatch.setattr(running_code, "_SYSTEM_DIRECTORIES", (str(root),))
    monkeypatch.setattr(packages, "owning_packages", lambda files: dict.fromkeys(files, "libdlt"))
    code = running_code.RunningCode(request := Look(node="n2", candidates=(), salt=b"key"))
    with load_library(library := root / "libdlt.so.2.18"):
        answers = answers_of(code.service_facts((os.getpid(),), (), {"libdlt": packages.Package(version="1")}), ())
    answers["n2"] = msgspec.structs.replace(answers["n2"], packages={"libdlt": version})
    library.unlink()
    if content is not None:
        library.write_bytes(content)
    details = {"n2": look.collect_readiness(msgspec.structs.replace(request, also=follow_up_requests(answers)["n2"]))}
    assert find_unchecked(answers, {})
    assert not find_unchecked(answers, details)
    problems = find_problems(answers, details, 0)
    assert [problem.severity for problem in problems] == severities
    assert all(str(library) in in_words(problem.localized_message) for problem in problems)


@pytest.mark.parametrize(
    "name", ["maintenance.on", "down.html", "app.pid", "app.sock", "error_log", "logs/access", "cache/index", "app.out"]
)
def test_a_named_file_that_only_the_standby_has(root: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setattr(runtime_paths, "_OUTPUT_WORDS", runtime_paths._OUTPUT_WORDS - set(re.split(r"[/_]", str(root))))
    (file := root / name).parent.mkdir(exist_ok=True)
    (root / "site.conf").write_text(f"if (-f {file}) {{ return 503; }}")
    finder = paths.ServicePathFinder()
    finder.follow_parameters({"config": f"{root}/site.conf"})
    without_file = list(service_path_facts(finder, (), FileDigester(b"key", ()), ()))
    file.write_text("" if name.endswith(".on") else "text")
    with_file = list(service_path_facts(finder, (), FileDigester(b"key", ()), ()))
    expected = f"{file} exists ({root}/site.conf names it), and n1 has no such file"
    assert warnings_of(answers_of(without_file, with_file)) == (expected if name.endswith((".on", ".html")) else "")
    assert warnings_of(answers_of(with_file, with_file)) == ""


@pytest.mark.parametrize("on_active", [None, "# no rules"])
@pytest.mark.parametrize("on_standby", [None, "# a comment", "mosquitto: ALL"])
def test_the_rules_of_tcp_wrappers(
    root: Path, monkeypatch: pytest.MonkeyPatch, on_active: str | None, on_standby: str | None
) -> None:
    monkeypatch.setitem(service_paths._FILES_BY_LIBRARY, "libwrap", (str(rules := root / "hosts.deny"),))
    monkeypatch.setattr(service_paths, "_SYSTEM_LIBRARY", re.compile(".*"))
    if on_active:
        rules.write_text(on_active)
    service_paths.add_unnamed_paths(finder := paths.ServicePathFinder(), (), (os.getpid(),), ())
    assert not finder.paths
    with load_library(root / "libwrap.so.0.7.6"):
        service_paths.add_unnamed_paths(finder, (), (os.getpid(),), ())
    answers = answers_of(service_path_facts(finder, (), FileDigester(b"key", ()), ()), ())
    rules.unlink(missing_ok=True)
    if on_standby:
        rules.write_text(on_standby)
    request = Look(node="n2", candidates=(), salt=b"key", also=follow_up_requests(answers)["n2"])
    text = warnings_of(answers, {"n2": look.collect_readiness(request)})
    assert (str(rules) in text) == bool(text) == (on_standby == "mosquitto: ALL")


@pytest.mark.parametrize(
    ("mount", "state", "named"),
    [
        ("/srv/ftp/files", "filled", "/srv/ftp/files"),
        ("/srv/ftp/files", "remote", ""),
        ("/opt", "filled", "/opt/app/store"),
        ("/var", "filled", ""),
        ("/var/log", "filled", ""),
        ("/usr", "filled", ""),
    ],
)
def test_the_answer_names_the_data_on_a_mount(mount: str, state: str, named: str) -> None:
    facts = [ReadinessFact("digest", "/opt/app/a.conf", "1"), ReadinessFact("mount", mount, state)]
    facts += (ReadinessFact("has-files", path, "yes") for path in ("/opt/app/store", "/var/log/app", "/usr/share/app"))
    compared = list_compared(answers_of(facts, facts), {})
    result = ReadinessCheckResult(services=(), nodes=(), problems=(), unchecked=(), at=0, took_s=0, compared=compared)
    assert in_words(result.coverage()).partition("but not the local data of app in ")[2] == named
