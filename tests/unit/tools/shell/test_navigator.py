"""Tests of the shell's levels, command line options, help and completion."""

from __future__ import annotations

import pytest

from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from quorate.tools.pacemaker_commands.crm import needs_caller
from quorate.tools.shell import levels
from quorate.tools.shell.interactive import complete, target_name
from quorate.tools.shell.main import UsageError, parse_command_line
from quorate.tools.shell.navigator import Navigator
from quorate.tools.shell.session import Session

from .shells import Shell


def navigator_on(shell: Shell) -> Navigator:
    call, _, _ = capturing_invocation("crm", environ=shell.environ)
    return Navigator(Session(call, execute=execute))


def test_a_line_of_levels_stays_there_and_a_command_does_not(shell: Shell) -> None:
    navigator = navigator_on(shell)
    navigator.run_line("configure show g")
    assert navigator.path == []
    navigator.run_line("configure cib")
    assert navigator.path == ["configure", "cib"]
    navigator.run_line("up")
    assert navigator.path == ["configure"]
    navigator.run_line("cd /resource")
    assert navigator.path == ["resource"]
    navigator.run_line("back")
    assert navigator.path == ["configure"]
    navigator.run_line("quit")
    assert navigator.session.should_quit


def test_every_command_has_a_summary_and_an_example() -> None:
    for name in levels.MODULE_BY_LEVEL:
        for command in levels.load_level(name).commands:
            assert command.summary, (name, command.name)
            assert command.example or command.hidden, (name, command.name)


def test_names_within_a_level_are_unique() -> None:
    for name in levels.MODULE_BY_LEVEL:
        seen: set[str] = set()
        for command in levels.load_level(name).commands:
            for name_key in {spelled.replace("-", "_") for spelled in command.names}:
                assert name_key not in seen, (name, name_key)
                seen.add(name_key)


@pytest.mark.parametrize(
    "words", [["help"], ["help", "configure"], ["configure", "help", "primitive"], ["help", "node", "standby"]]
)
def test_each_way_to_ask_for_help_prints_some(shell: Shell, words: list[str]) -> None:
    done = shell.run(*words)
    assert done.code == 0 and done.out


def test_help_for_a_misspelt_word_suggests_the_right_one(shell: Shell) -> None:
    done = shell.run("help", "configur")
    assert done.code == 1 and "did you mean configure?" in done.err


def test_lines_from_a_file(shell: Shell) -> None:
    (shell.directory / "f").write_text("configure\nlocation l b 5: node1\nup\nresource meta a set priority 4\n")
    done = shell.run("-f", "f")
    assert done.code == 0
    assert done.find("constraints/rsc_location[@id='l']") is not None
    assert done.find("resources/primitive[@id='a']/meta_attributes/nvpair").get("value") == "4"


def test_a_missing_script_exits_with_2(shell: Shell) -> None:
    assert shell.run("-f", "nosuch").code == 2


def test_options_of_the_command_line() -> None:
    line = parse_command_line(["-Fw", "-D", "plain", "-c", "x", "configure", "show", "-x"])
    assert (line.options.force, line.options.wait, line.cib, line.command_args) == (
        True,
        True,
        "x",
        ["configure", "show", "-x"],
    )
    for bad in (["--nosuch"], ["-D", "frob"], ["-f"]):
        with pytest.raises(UsageError):
            parse_command_line(bad)


def test_version_and_usage_are_printed_and_unknown_options_refused(shell: Shell) -> None:
    assert shell.run("--version").out.startswith("crm ")
    assert shell.run("-h").out.startswith("Usage:\n  crm ")
    assert shell.run("--nosuch").code == 2


def test_the_display_uppercase_shows_keywords_in_capitals(shell: Shell) -> None:
    assert shell.run("-D", "uppercase", "configure", "show", "g").out == "GROUP g m1 m2\n"


def test_a_file_as_configuration(shell: Shell) -> None:
    other = shell.directory / "other.xml"
    other.write_text(shell.path.read_text().replace('"a"', '"q"'))
    assert shell.run("-c", str(other), "configure", "show", "q").out == "primitive q Dummy\n"


@pytest.mark.parametrize(
    ("line", "remedy"),
    [
        ("cluster enable", "systemctl enable quorate"),
        ("cluster run uptime", "ssh"),
        ("configure graph", "quorate dot --svg"),
        ("resource secret a set fake x", "cibsecret"),
        ("history latest", "crm history timeline"),
        ("options skill-level expert", "crm options show"),
        ("script run health", "crm configure assist"),
    ],
)
def test_words_of_crmsh_that_are_not_here_name_who_does_it(shell: Shell, line: str, remedy: str) -> None:
    done = shell.run(*line.split())
    assert done.code == 1 and remedy in done.err and "there is no such command" not in done.err


@pytest.mark.parametrize(
    ("args", "local"),
    [
        (["configure", "show"], False),
        (["status"], False),
        ([], True),
        (["configure"], True),
        (["configure", "edit", "a"], True),
        (["-w", "resource", "stop", "a"], True),
        (["-f", "x"], False),
        (["-F", "-f", "x"], True),
        (["-F", "configure", "load", "replace", "x"], True),
        (["-F", "configure", "load", "update", "x"], False),
        (["configure", "delete", "--force", "a"], True),
        (["configure", "delete", "-f", "a"], True),
        (["site", "ticket", "grant", "a"], True),
        (["configure", "delete", "a"], False),
        (["resource", "stop", "a"], False),
        (["resource", "restart", "a"], True),
        (["cluster", "start"], True),
        (["--version"], False),
    ],
)
def test_which_calls_need_their_own_process(args: list[str], local: bool) -> None:
    assert needs_caller(args) is local


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("conf", ["configure"]),
        ("configure prim", ["primitive"]),
        ("configure show m", ["m1", "m2"]),
        ("configure show type:g", ["type:group"]),
        ("configure primitive x IPad", ["IPaddr2"]),
        ("configure primitive x ocf:pace", ["ocf:pacemaker:"]),
        ("configure primitive x ocf:pacemaker:St", ["ocf:pacemaker:Stateful"]),
        ("configure primitive x IPaddr2 params n", ["nic="]),
        ("configure primitive x Dummy meta target-role=St", ["target-role=Started", "target-role=Stopped"]),
        ("configure property no-quorum-policy=fr", ["no-quorum-policy=freeze"]),
        ("configure property maintenance-mode=t", ["maintenance-mode=true"]),
        ("configure modgroup g ad", ["add"]),
        ("configure modgroup g add ", ["a", "b"]),
        ("configure location l ", ["a", "b", "g", "m1", "m2"]),
        ("resource stop g", ["g"]),
        ("node standby node", ["node1", "node2"]),
        ("help conf", ["configure"]),
        ("nosuch x", []),
        ('configure show "m', []),
    ],
)
def test_completion_offers_the_words_that_fit(shell: Shell, text: str, found: list[str]) -> None:
    assert complete(navigator_on(shell), text) == found


def test_the_prompt_names_what_is_worked_on(shell: Shell) -> None:
    navigator = navigator_on(shell)
    assert target_name(navigator.session) == "cib.xml"
    navigator.run_line("cib new trial")
    assert target_name(navigator.session) == "trial"
