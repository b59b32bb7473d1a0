"""A node's agents, commands and libraries still work while pipx or uv has deleted its whole virtual environment."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate import _build
from quorate.host.process import build_content
from tests import REPO_ROOT

NODE = """
import importlib, os, subprocess, sys
from pathlib import Path
import lxml
from quorate.host.process import builds

top = Path(sys.argv[1])
builds.OUTSIDE_DIRECTORIES, builds.FREE_BYTES_MIN = (top / "noexec/builds", top / "builds"), 0
builds._sync_file_system = lambda _: None
statvfs = os.statvfs
os.statvfs = lambda path: os.statvfs_result([os.ST_NOEXEC] * 10) if path == top / "noexec" else statvfs(path)
print(builds.pin_to_copy(), flush=True)
sys.stdin.readline()

from quorate import _build
from quorate.host.agents import AgentSettings, commands, environment, plans
from quorate.model import python

settings = AgentSettings(run_directory=top, ocf_root=top / "ocf", command_directory=commands.link_commands(top))
variables = environment.shared_environment(settings, {"PATH": f"{sys.prefix}/bin:/usr/bin:/bin", "QUORATE_RUN": str(top)})
run = lambda *argv: subprocess.run(argv, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
for line in sys.stdin:
    print(repr(eval(line)), flush=True)
"""


def install(prefix: Path) -> None:
    """Lay out an installation as pip does. Its Python is `python` beside the environment."""
    venv.create(prefix, symlinks=True)
    (prefix.parent / "python").symlink_to(os.path.realpath(sys.executable))
    for program in prefix.glob("bin/python*"):
        program.unlink()
        program.symlink_to(prefix.parent / "python")
    (site_packages,) = prefix.glob("lib/*/site-packages")
    (site_packages / "quorate").symlink_to(_build.installed_directory())
    for library in ("lxml", "msgspec", "click", "dbus_fast", "webencodings"):
        (site_packages / library).symlink_to(Path(sysconfig.get_path("platlib"), library))
    for script in filter(Path.is_file, (REPO_ROOT / "scripts").iterdir()):
        shutil.copy(script, prefix / "bin")
    for source, target in (("resource", "ocf/resource.d"), ("fence", "fence"), ("alert", "alerts")):
        shutil.copytree(REPO_ROOT / "agents" / source, prefix / _build.SHARE / target)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    prefix = tmp_path / "environment"
    install(prefix)
    (tmp_path / "noexec").mkdir()
    (tmp_path / "ocf/resource.d/site").mkdir(parents=True)
    (tmp_path / "ocf/resource.d/site/linked").symlink_to(prefix / _build.SHARE / "ocf/resource.d/quorate/check")
    argv = [str(prefix / "bin/python3"), "-EPc", NODE, str(tmp_path)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None and process.stdout.readline() == "\n"
        shutil.rmtree(prefix)
        print(file=process.stdin, flush=True)
        yield process


def test_a_node_needs_no_installed_file(node: subprocess.Popen[str], tmp_path: Path) -> None:
    alert_agent = f"{tmp_path}/environment/share/quorate/alerts/syslog"
    expected_texts = {
        "importlib.import_module('lxml.objectify').__file__": f"{tmp_path}/builds/",
        "run(plans.find(settings, 'ocf', 'site', 'linked'), 'meta-data')": '<resource-agent name="check"',
        "open(plans.find(settings, 'ocf', 'quorate', 'lock')).readline()": f"#!{tmp_path}/python -",
        "run(plans.find(settings, 'ocf', 'quorate', 'address'), 'validate-all')": "ocf-exit-reason:",
        "run(plans.find(settings, 'stonith', None, 'fence_serial'), '--action=metadata')": "<resource-agent",
        f"os.access(_build.pinned_path({alert_agent!r}), os.X_OK)": "True",
        "run('sh', '-c', 'crm_error 0 && $HA_SBIN_DIR/crm_error 0 && quorate --version')": "quorate, version",
        "run(*python.command_argv('--version'))": "quorate, version",
        "run(*python.script_argv('-c', 'print(6 * 7)'))": "42",
        "variables['PATH']": f"'{tmp_path}/commands:/usr/bin:/bin'",
        "list(settings.command_directory.glob('python*'))": "[]",
        "python.installed_command_argv()[0]": f"{tmp_path}/environment/bin/python3",
    }
    assert node.stdout is not None
    for expression, text in expected_texts.items():
        print(expression, file=node.stdin, flush=True)
        assert text in node.stdout.readline(), expression


def test_every_locked_library_is_copied() -> None:
    names = re.findall(r"(?m)^([\w-]+)==", (REPO_ROOT / "requirements.lock").read_text())
    assert names and {name.replace("-", "_") for name in names} <= build_content.LIBRARIES
