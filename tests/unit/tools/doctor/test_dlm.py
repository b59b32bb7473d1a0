"""What the doctor and the manager find out about the DLM on a machine."""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.core import events
from quorate.host.manager.own_attributes import LockspaceCheck
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.model.words import in_words
from quorate.tools.doctor import firewall
from quorate.tools.doctor.dlm import dlm_problems
from tests.build import settings_toml

SETTINGS = Settings.parse(settings_toml('engine = "corosync"\n'), "quorate.toml")


def write(root: Path, name: str, text: str) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).write_text(text)
    (root / name).chmod(0o755)


def problems(root: Path) -> list[str]:
    (root / "sys/kernel/dlm").mkdir(parents=True, exist_ok=True)
    return [in_words(problem.localized_message) for problem in dlm_problems(SETTINGS, root)]


def test_settings_that_bypass_the_cluster_are_named_without_their_arguments(tmp_path: Path) -> None:
    write(tmp_path, "etc/dlm/dlm.conf", "# device x\nenable_fencing=1\nfence_all dlm_stonith\n")
    assert problems(tmp_path) == []
    write(tmp_path, "etc/dlm/dlm.conf", "enable_fencing=0\nfence_all /bin/true\ndevice pdu fence_apc password=hush\n")
    assert len(problems(tmp_path)) == 3 and "hush" not in str(problems(tmp_path))


def test_a_daemon_that_would_run_another_program_is_found(tmp_path: Path) -> None:
    write(tmp_path, "run/dlm_controld/dlm_controld.pid", "42\n")
    write(tmp_path, "proc/42/comm", "dlm_controld\n")
    write(tmp_path, "own/dlm_stonith", "#!/bin/sh\n")
    write(tmp_path, "stock/dlm_stonith", "\x7fELF")
    for directories, count in ((("own", "stock"), 0), (("stock", "own"), 1), (("none",), 1)):
        write(tmp_path, "proc/42/environ", f"A=b\0PATH={':'.join(str(tmp_path / name) for name in directories)}\0")
        assert len(problems(tmp_path)) == count
    write(tmp_path, "etc/systemd/system/multi-user.target.wants/dlm.service", "")
    assert "systemd starts dlm_controld" in problems(tmp_path)[0]


def test_several_links_need_sctp(tmp_path: Path) -> None:
    (tmp_path / "sys/kernel/dlm").mkdir(parents=True)
    for link_count, protocol, codes in ((1, "0", []), (2, "0", ["dlm-links"]), (2, "1", [])):
        write(tmp_path, "sys/kernel/config/dlm/cluster/protocol", f"{protocol}\n")
        settings = msgspec.structs.replace(SETTINGS, links=SETTINGS.links[:1] * link_count)
        assert [problem.code for problem in dlm_problems(settings, tmp_path)] == codes


def test_its_port_must_be_open() -> None:
    def run(program: str, *_: str) -> str:
        return (
            "*filter\n:INPUT DROP [0:0]\n-A INPUT -p udp -j ACCEPT\n-A INPUT -p tcp --dport 5405 -j ACCEPT\n"
            if program == "iptables-save"
            else ""
        )

    assert not list(firewall.firewall_problems(SETTINGS, {}, run))
    (problem,) = firewall.firewall_problems(SETTINGS, {}, run, has_dlm=True)
    assert "TCP port 21064" in in_words(problem.localized_message)


def test_lockspaces_are_published_while_they_exist(tmp_path: Path) -> None:
    posted: list[events.Event] = []
    check = LockspaceCheck(posted.append, str(tmp_path / "dlm"))
    check.check(0)
    assert not posted
    (tmp_path / "dlm/data").mkdir(parents=True)
    check.check(SECOND)
    check.check(2 * SECOND)
    (tmp_path / "dlm/data").rmdir()
    check.check(3 * SECOND)
    assert [event.request.value for event in posted] == ["1", None]  # type: ignore[union-attr]
