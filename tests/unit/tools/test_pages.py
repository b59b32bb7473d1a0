"""The man pages and completions cover every command and option, and match what the option tables generate."""

from __future__ import annotations

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

from generators import man_pages
from quorate.cli.main import SUBCOMMANDS
from quorate.model.arbiters import KIND_OPTIONS
from quorate.model.settings import SETTINGS_KEYS
from quorate.tools.invocation import COMPAT_COMMANDS
from quorate.tools.shell import levels
from tests import REPO_ROOT

SHARE = REPO_ROOT / "share"
FILES = man_pages.generate_files()
OTHER_PAGES = (
    "man5/quorate.toml.5",
    "man8/quorate-arbiter.8",
    "man8/quorate-witness.8",
    "man8/fence_quorate_disk.8",
    "man8/fence_quorate_witness.8",
    "man8/fence_serial.8",
)


def test_every_command_has_a_page_and_completions() -> None:
    for name in (*COMPAT_COMMANDS, "quorate"):
        for path in (
            f"man/man8/{name}.8",
            f"bash-completion/completions/{name}",
            f"zsh/site-functions/_{name}",
            f"fish/vendor_completions.d/{name}.fish",
        ):
            assert path in FILES
    assert len(FILES) == 4 * (len(COMPAT_COMMANDS) + 1) + len(OTHER_PAGES)
    assert all(f"man/{page}" in FILES for page in OTHER_PAGES)


def test_the_page_of_the_configuration_file_has_every_key_and_a_valid_example() -> None:
    page = FILES["man/man5/quorate.toml.5"]
    for key in (*SETTINGS_KEYS, *(option for options in KIND_OPTIONS.values() for option in options)):
        assert f"\n.B {key.name}\n" in page
    example = tomllib.loads(page.partition("\n.nf\n")[2].partition("\n.fi\n")[0])
    assert example["cluster"] == "db" and set(example) <= {key.table or key.name for key in SETTINGS_KEYS}


def test_the_pages_of_servers_and_fence_agents_have_their_commands_and_parameters() -> None:
    assert "\n.B init [PATH]\n" in FILES["man/man8/quorate-arbiter.8"]
    assert "\n.B \\-c, \\-\\-config PATH\n" in FILES["man/man8/quorate-witness.8"]
    assert re.search(r"\n\.B port\n.+\. Value: string\. Required\.\n", FILES["man/man8/fence_serial.8"])


def test_the_pages_of_the_manual_that_man_pages_name_exist() -> None:
    named = set(re.findall(r"/usr/share/doc/quorate/(\S+\.md)", "".join(FILES.values()).replace("\\-", "-")))
    assert named and [page for page in named if not (REPO_ROOT / "docs" / page).exists()] == []


def test_the_installed_pages_match_the_tables() -> None:
    """`make generate` regenerates the files."""
    assert {path: (SHARE / path).read_text() for path in FILES} == FILES
    kinds = ("man", "bash-completion", "zsh", "fish")
    there = [path for kind in kinds for path in (SHARE / kind).rglob("*") if path.is_file()]
    assert sorted(str(path.relative_to(SHARE)) for path in there) == sorted(FILES)


def test_every_option_of_a_table_is_in_all_of_them() -> None:
    for page in man_pages.all_command_docs():
        assert page.options, page.name
        for option in page.options:
            spelled = [f"--{name}" if len(name) > 1 else f"-{name}" for name in option.names[:2] if name[0].isalnum()]
            for word in spelled:
                assert word in FILES[f"bash-completion/completions/{page.name}"]
                assert f"'{word}" in FILES[f"zsh/site-functions/_{page.name}"]
            for name in (word.lstrip("-") for word in spelled):
                flag = f"-l {name}" if len(name) > 1 else f"-s {name}"
                assert flag in FILES[f"fish/vendor_completions.d/{page.name}.fish"]
            assert option.key.replace("-", "\\-") in FILES[f"man/man8/{page.name}.8"]


def test_the_shell_has_every_level_and_command_and_quorate_every_subcommand() -> None:
    texts = [
        FILES["man/man8/crm.8"].replace("\\-", "-"),
        FILES["bash-completion/completions/crm"],
        FILES["zsh/site-functions/_crm"],
        FILES["fish/vendor_completions.d/crm.fish"],
    ]
    for name in levels.top_levels():
        for command in levels.load_level(name).commands:
            if not command.hidden:
                assert all(command.name in text and name in text for text in texts), (name, command.name)
    for name in SUBCOMMANDS:
        own = [path for path in FILES if path.rpartition("/")[2].strip("_").rsplit(".", 1)[0] == "quorate"]
        assert own and all(name in FILES[path].replace("\\-", "-") for path in own)


def test_bash_takes_them_and_completes(tmp_path: Path) -> None:
    bash = shutil.which("bash")
    if bash is None:
        pytest.skip("bash is not installed")
    for path, text in FILES.items():
        if path.startswith("bash-completion"):
            done = subprocess.run([bash, "-n"], input=text, text=True, capture_output=True, check=False)
            assert (done.returncode, done.stderr) == (0, ""), path
    script = FILES["bash-completion/completions/crm"] + (
        'COMP_WORDS=(crm -w resource mo); COMP_CWORD=3; _quorate_crm; echo "${COMPREPLY[@]}"\n'
        'COMP_WORDS=(crm --fo); COMP_CWORD=1; _quorate_crm; echo "${COMPREPLY[@]}"\n'
    )
    done = subprocess.run([bash], input=script, text=True, capture_output=True, check=True)
    assert done.stdout.splitlines() == ["move", "--force"]


def test_man_pages_are_good_roff(tmp_path: Path) -> None:
    groff = shutil.which("groff")
    if groff is None:
        pytest.skip("groff is not installed")
    pages_here = [tmp_path / Path(path).name for path in FILES if path.startswith("man/")]
    for page in pages_here:
        page.write_text(FILES[f"man/man{page.suffix[1:]}/{page.name}"])
    done = subprocess.run([groff, "-man", "-ww", "-z", *pages_here], text=True, capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
