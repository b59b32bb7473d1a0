"""A service's local helpers, mounts and login accounts are compared, and what differs on healthy nodes is no alarm."""

from __future__ import annotations

import os
import shutil
import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.core.readiness import find_problems, find_unchecked, follow_up_requests, list_compared
from quorate.host.readiness import local_services, logins, look, mounts, network, paths, surroundings
from quorate.host.readiness.digests import FileDigester
from quorate.model.readiness import Candidate, Look, PrimitiveReport, Readiness, ReadinessFact
from quorate.model.words import in_words

HASH = "$6$salt$winter"
STOCK = {
    "etc/ftpd.conf": "pam_service_name=ftpd\nroot @/srv/ftp\n",
    "etc/pam.d/ftpd": "auth required pam_listfile.so item=user sense=deny file=@/etc/ftpusers\n@include common\n",
    "etc/pam.d/common": "auth [success=1 default=ignore] pam_unix.so\nauth required pam_shells.so\n",
    "etc/ftpusers": "guest\n",
    "etc/shells": "/bin/sh\n/bin/false\n",
    "etc/passwd": "partner:x:1600:1600::@/home/partner:/bin/false\nann:x:1:1::/:/bin/sh\nguest:x:2:2::/:/bin/sh\n",
    "etc/shadow": f"partner:{HASH}:20000:0:99999:7:::\nann:$6$a$a:20000::::::\nguest:$6$b$b:20000::::::\n",
    "etc/group": "sudo:x:27:ann\n",
    "home/partner/note": "",
    "srv/ftp/files/prices": "1",
    "proc/mounts": "/dev/a / ext4 rw\n",
}
Files = dict[str, str | None]


class Pair:
    """Two nodes that take turns in one directory. n1 runs the service."""

    def __init__(self, root: Path) -> None:
        self.root, self.pids, self.disks = root, {1}, dict[str, bool]()

    def install(self, changes: Files) -> surroundings.Surroundings:
        shutil.rmtree(self.root, ignore_errors=True)
        for name, text in (STOCK | changes).items():
            if text is not None:
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                (self.root / name).write_text(text.replace("@/", f"{self.root}/"))
        return surroundings.Surroundings(Look(node="", candidates=(), salt=b"key", disks=self.disks))

    def ask(self, node: str, changes: Files) -> Readiness:
        machine, self.finder = self.install(changes), paths.ServicePathFinder()
        self.finder.follow_parameters({"config": f"{self.root}/etc/ftpd.conf"})
        stack = surroundings.follow_pam(self.finder, (), ())
        candidate = Candidate(id="ftp", standard="ocf", agent="ftpd", is_active=node == "n1")
        results = machine.service_results(candidate, self.finder, (), self.pids, stack)
        facts = tuple(fact for fact in results if isinstance(fact, ReadinessFact))
        return Readiness(node=node, services={"ftp": PrimitiveReport(facts=facts, is_active=candidate.is_active)})

    def compare(self, active: Files, standby: Files, between: Callable[[], object] = lambda: None) -> str:
        answers = {"n1": self.ask("n1", active)}
        between()
        answers["n2"] = self.ask("n2", standby)
        questions = follow_up_requests(answers).get("n2", {}).get("ftp", ())
        report = PrimitiveReport(facts=tuple(self.install(standby).requested_facts(questions)))
        details = {"n2": Readiness(node="n2", services={"ftp": report})}
        assert b"winter" not in msgspec.msgpack.encode((answers, details))
        lines = [
            f"{found.severity}: {in_words(found.localized_message)}" for found in find_problems(answers, details, 0)
        ]
        lines += (f"unchecked: {in_words(message)}" for _, message in find_unchecked(answers, details))
        return "\n".join(lines).replace(f"{self.root}/", "")


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Pair:
    root = tmp_path / "node"
    monkeypatch.setattr(paths, "_IGNORED_DIRECTORIES", ())
    monkeypatch.setattr(logins, "ETC", root / "etc")
    monkeypatch.setattr(mounts, "ROOT", root)
    monkeypatch.setattr(mounts, "_SYSTEM_DIRECTORIES", ())
    monkeypatch.setattr("quorate.core.readiness.runtime_paths._RUNTIME_DIRECTORIES", ())
    monkeypatch.setattr(local_services, "RESOLVER_FILE", str(root / "etc/resolv.conf"))
    monkeypatch.setattr(local_services, "output", lambda _: "")
    return Pair(root)


def shadow(fields: str) -> Files:
    return {"etc/shadow": f"partner:{fields}\n"}


@pytest.mark.parametrize(
    ("standby", "words"),
    [
        ({"etc/passwd": ""}, "warning: there is no account for partner,"),
        (shadow(f"!{HASH}:20000::::::"), "warning: the password of partner is locked"),
        (shadow(f"{HASH}:20000:::::20001:"), "warning: the account or password of partner has expired"),
        (shadow(f"{HASH}:20000::1::::"), "warning: the account or password of partner has expired"),
        (shadow("$6$salt$autumn:20000::::::"), "warning: the password of partner is not the same"),
        (shadow("$6$other$autumn:19000::::::"), "warning: the password of partner was changed later on n1"),
        (shadow("$6$other$autumn:20000::::::"), "unchecked: the password of partner may differ"),
        ({"etc/shells": "/bin/sh\n"}, "warning: /etc/shells lacks the shell of partner"),
        ({"home/partner/note": None}, "warning: the home directory of partner is missing"),
    ],
)
def test_a_login_that_may_fail_is_named(pair: Pair, standby: Files, words: str) -> None:
    [line] = pair.compare({}, standby).splitlines()
    assert line.startswith(words)


@pytest.mark.parametrize(
    "standby",
    [
        {},
        {"etc/shells": "/bin/false\n/usr/bin/tmux\n"},
        shadow(f"{HASH}:20500::::::"),  # An administrator and a user whom PAM refuses have no password here.
        {"etc/passwd": "partner:x:1601:1601::@/home/partner:/bin/false\n"},
    ],
)
def test_logins_that_work_raise_no_alarm(pair: Pair, standby: Files) -> None:
    assert pair.compare({}, standby) == ""


def test_pam_files_and_their_lists_belong_to_the_service(pair: Pair) -> None:
    pair.ask("n1", {})
    assert {f"{pair.root}/etc/{name}" for name in ("pam.d/ftpd", "pam.d/common", "ftpusers")} <= {*pair.finder.paths}
    assert pair.compare({"etc/ftpd.conf": ""}, {"etc/ftpd.conf": "", "etc/passwd": ""}) == ""


def mounted(directory: str, fstype: str = "ext4") -> Files:
    return {"proc/mounts": f"/dev/a / ext4 rw\n/dev/b @/{directory} {fstype} rw\n"}


@pytest.mark.parametrize(
    ("active", "standby", "directory"),
    [
        (mounted("srv/ftp/files"), {"srv/ftp/files/prices": None}, "srv/ftp/files"),
        (mounted("home/partner"), {"etc/fstab": "/dev/b @/home/partner ext4 defaults\n"}, "home/partner"),
        (
            {"proc/mounts": "o / overlay ro,lowerdir=/a\no @/srv/ftp/files overlay rw,lowerdir=/a\n"},
            {"srv/ftp/files/prices": None},
            "srv/ftp/files",
        ),
        (mounted("srv", "nfs4"), {}, "srv"),
        (mounted("srv/ftp/files"), mounted("srv/ftp/files", "xfs"), ""),
        (mounted("srv/ftp/files"), {}, ""),  # It has the files on another partition.
        (mounted("srv/backup", "nfs4"), {}, ""),
        (mounted("srv/ftp/files", "overlay"), {"srv/ftp/files/prices": None}, ""),
    ],
)
def test_a_mount_counts_if_the_standby_lacks_its_files(
    pair: Pair, active: Files, standby: Files, directory: str
) -> None:
    assert pair.compare(active, standby).partition(",")[0] == (
        directory and f"warning: nothing is mounted on {directory}"
    )


def test_a_mount_of_the_cluster_raises_no_alarm(pair: Pair) -> None:
    pair.disks = {f"{pair.root}/srv/ftp/files": True}
    assert pair.compare(mounted("srv/ftp/files", "nfs4"), {}) == ""


@pytest.fixture
def milter(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    if not shutil.which("ss"):
        pytest.skip("needs ss")
    monkeypatch.setattr(local_services, "output", mounts.output)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


@pytest.mark.parametrize(
    "setting",
    ["milters = inet:127.0.0.1:{}", "pass http://localhost:{}/", "inet:{}@localhost", "host = ::1\nport = {}"],
)
def test_a_named_local_service_must_listen(pair: Pair, milter: socket.socket, setting: str) -> None:
    port = milter.getsockname()[1]
    files: Files = {"etc/ftpd.conf": setting.format(port)}
    assert pair.compare(files, files) == ""
    assert f"nothing listens on the local socket tcp/{port} (etc/ftpd.conf names" in pair.compare(
        files, files, milter.close
    )


def test_a_local_service_of_the_cluster_or_an_unused_one_raises_no_alarm(
    pair: Pair, milter: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    files: Files = {"etc/ftpd.conf": f"127.0.0.1:{milter.getsockname()[1]}"}
    assert not pair.ask("n1", {"etc/ftpd.conf": f"10.0.0.4:{milter.getsockname()[1]}"}).services["ftp"].facts
    monkeypatch.setattr(local_services.LocalServices, "_cluster_pids", {os.getpid()})
    assert pair.compare(files, files, milter.close) == ""


@pytest.mark.parametrize(
    ("name", "copy", "entry"),
    [
        ("hosts", "10.0.0.9 unused\n", "relay"),
        ("hosts", "10.0.0.5 relay\n", "relay"),
        ("hosts", "# older\n10.0.0.4 relay\n", ""),
        ("resolv.conf", "nameserver 10.0.0.8\n", "nameserver"),
    ],
)
def test_a_chroot_must_know_the_names_that_the_service_uses(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, name: str, copy: str, entry: str
) -> None:
    monkeypatch.setattr(network, "HOSTS_FILE", str(pair.root / "etc/hosts"))
    files: Files = {"etc/ftpd.conf": "queue @/jail\nrelayhost [relay]:25\n"}
    for directory in ("etc", "jail/etc"):
        files[f"{directory}/hosts"] = "10.0.0.4 relay\n10.0.0.9 unused\n"
        files[f"{directory}/resolv.conf"] = "nameserver 10.0.0.7\n"
    outdated = files | {f"jail/etc/{name}": copy}
    warning = f"warning: jail/etc/{name} differs from etc/{name} in its entry for {entry}"
    assert pair.compare(files, outdated).partition(",")[0] == (entry and warning)
    assert pair.compare(outdated, outdated) == ""


SOCKETS = """\
u_str LISTEN 0 9 /var/spool/postfix/dkim/dkim.sock 10 * 0 users:(("dkim",pid=4194400,fd=3))
u_str LISTEN 0 9 /run/php/fpm.sock 11 * 0 users:(("fpm",pid=4194401,fd=3))
u_str ESTAB 0 0 /run/php/fpm.sock 12 * 13 users:(("fpm",pid=4194401,fd=4))
u_str ESTAB 0 0 * 13 * 12 users:(("ftpd",pid=1,fd=4))
tcp LISTEN 0 9 [::]:6379 [::]:* users:(("redis",pid=4194402,fd=3))
tcp ESTAB 0 0 [::1]:40000 [::1]:6379 users:(("ftpd",pid=1,fd=5))
udp UNCONN 0 0 127.0.0.53%lo:53 0.0.0.0:* users:(("resolved",pid=4194403,fd=3))
"""


def test_connections_relative_sockets_and_the_resolver_count(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    files: Files = {"etc/ftpd.conf": "milters = unix:dkim/dkim.sock", "etc/resolv.conf": "nameserver 127.0.0.53\n"}
    monkeypatch.setattr(local_services, "output", lambda _: SOCKETS)
    assert pair.compare(files, files) == ""
    text = pair.compare(files, files, lambda: monkeypatch.setattr(local_services, "output", lambda _: ""))
    assert all(words in text for words in ("uses dkim", "uses fpm", "uses redis", "local name server"))


@pytest.mark.parametrize(
    ("text", "codes"),
    [("# signs\nMode s\n", []), ("Mode v\n", [("warning", "drill.content")]), (None, [("warning", "drill.no-path")])],
)
def test_the_main_file_of_a_local_service_is_compared(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, text: str | None, codes: list[tuple[str, str]]
) -> None:
    monkeypatch.setattr(local_services, "output", lambda _: SOCKETS.splitlines()[0])
    monkeypatch.setattr(local_services, "ETC", str(pair.root / "etc"))
    files: Files = {"etc/ftpd.conf": "milters = unix:dkim/dkim.sock", "etc/dkim.conf": "Mode s\n"}
    answers = {"n1": pair.ask("n1", files), "n2": pair.ask("n2", files | {"etc/dkim.conf": text})}
    request = Look(node="n2", candidates=(), salt=b"key", also=follow_up_requests(answers)["n2"])
    details = {"n2": look.collect_readiness(request)}
    assert [(found.severity, found.localized_message.code) for found in find_problems(answers, details, 0)] == codes
    assert not find_unchecked(answers, details)
    assert list_compared(answers, details)[0].items["local-services"] == ("dkim",)


@pytest.mark.parametrize(
    ("program", "settings", "kinds"),
    [
        ("postgresql", "host all all ::1/128 scram-sha-256", ""),
        ("postgresql", "host all all ::1/128 pam", "login password"),
        ("mariadb", "port = 3306", ""),
        ("mariadb", "plugin_load_add = auth_pam", "login password"),
        ("atd", "", ""),
        ("vsftpd", "anonymous_enable=YES\nlocal_enable=NO\npam_service_name=vsftpd", ""),
        ("vsftpd", "local_enable=YES\npam_service_name=vsftpd", "login password"),
        ("sshd", "UsePAM yes\nKbdInteractiveAuthentication no", "login password"),
        ("sshd", "PasswordAuthentication no", "login password"),
        ("sshd", "PasswordAuthentication no\nKbdInteractiveAuthentication no", "login"),
        (
            "sshd",
            "PasswordAuthentication no\nKbdInteractiveAuthentication no\nMatch User a\n PasswordAuthentication yes",
            "login password",
        ),
        ("login", "pam_service_name=login", "login password"),
    ],
)
def test_accounts_count_only_if_the_service_asks_pam(pair: Pair, program: str, settings: str, kinds: str) -> None:
    pair.install({f"etc/pam.d/{program}": "@include common\n"})
    facts = logins.LocalAccounts(FileDigester(b"key", ()), ()).service_facts(logins.PamStack((program,), (settings,)))
    found_kinds = {fact.kind for fact in facts if isinstance(fact, ReadinessFact)}
    assert found_kinds & {"login", "password"} == set(kinds.split())


def test_a_password_that_another_module_checks_is_not_compared(pair: Pair) -> None:
    files: Files = {"etc/pam.d/ftpd": "auth required pam_ldap.so\naccount required pam_unix.so\n"}
    files |= shadow(f"{HASH}:20000::::::")
    assert pair.compare(files, files | shadow("$6$other$autumn:20000::::::")) == ""


@pytest.mark.parametrize(
    "rule", ["auth sufficient {}", "auth [success=1 default=ignore] {}", "auth required {} apply=ann"]
)
def test_a_list_that_keeps_nobody_out_hides_no_account(pair: Pair, rule: str) -> None:
    module = "pam_listfile.so item=user sense=allow file=@/etc/ftpusers"
    files: Files = {"etc/pam.d/ftpd": f"{rule.format(module)}\n@include common\n"}
    assert "partner" in pair.compare(files, files | {"etc/passwd": ""})


@pytest.mark.parametrize("fstype", ["nfs4", "autofs"])
def test_a_home_on_a_server_is_not_touched(pair: Pair, monkeypatch: pytest.MonkeyPatch, fstype: str) -> None:
    machine, finder = pair.install(mounted("home", fstype)), paths.ServicePathFinder()
    finder.follow_parameters({"config": f"{pair.root}/etc/ftpd.conf"})
    stack, touched_paths = surroundings.follow_pam(finder, (), ()), list[str]()
    for name in ("stat", "lstat"):
        call = getattr(os, name)
        monkeypatch.setattr(
            os, name, lambda path, call=call, **more: touched_paths.append(str(path)) or call(path, **more)
        )
    candidate = Candidate(id="ftp", standard="ocf", agent="ftpd", is_active=True)
    results = list(machine.service_results(candidate, finder, (), {1}, stack))
    assert ReadinessFact("mount", f"{pair.root}/home", "remote") in results
    assert [path for path in touched_paths if path.startswith(f"{pair.root}/home")] == []
