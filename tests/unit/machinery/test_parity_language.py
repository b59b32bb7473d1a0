"""The scenarios of `make soak ONLY=parity`: their language, its page, and the drawing from seeds."""

import re
from typing import get_args

import pytest

from tests import REPO_ROOT
from tests.machines.parity.draw import draw_scenario
from tests.machines.parity.emulators import EMULATORS
from tests.machines.parity.language import WRITTEN_FILES, parse_scenarios, read_scenarios
from tests.machines.parity.outcome import Harm
from tests.machines.parity.scenario import (
    CLUSTER_WORKLOADS,
    Command,
    EmulatedProtection,
    Protection,
    Repair,
    ScenarioError,
    Setup,
    Trouble,
    Wait,
    Workload,
)
from tests.machines.parity.troubles import TROUBLES

PAGE = REPO_ROOT / "docs/dev/parity.md"
HEAD = "[example]\nsetup switch\nworkload web\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_a_file_is_read_however_it_was_saved(tmp_path, encoding):
    text = "# café\n[a]\nsetup bmc nodes=3 power-off=2s failback\nworkload web\non n2: true &\nmeasure\n\tpause n1,n3 for 1.5s \n"
    (tmp_path / "file").write_text(text, encoding=encoding, newline="\r\n")
    (scenario,) = read_scenarios([tmp_path / "file"])
    assert scenario.setup == Setup("bmc", 3, power_off=2, failback=True)
    assert scenario.preparation == (Command("n2", "true", is_background=True),)
    assert scenario.steps == (Trouble("pause", ("n1", "n3")), Wait(1.5), Repair("pause", ("n1", "n3")))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("setup switch", "1: a scenario begins with its name"),
        ("[a]\nworkload web", "2: expected `setup"),
        ("[a]\nsetup swich", "2: .*swich"),
        ("[a]\nsetup switch nodes=1", "2: .*nodes"),
        ("[a]\nsetup switch colour=red", "2: .*colour"),
        ("[a]\nsetup switch power-off=3s", "2: power-off applies only to bmc"),
        ("[a]\nsetup recipe\nworkload database", "3: database is no workload"),
        (HEAD, "1: example needs"),
        ("[a]\nsetup bmc kind=san", "2: kind is given twice"),
        *((HEAD + line, "4: expected") for line in ("configure", "on n1: &", "on n1: true &&", "await n1")),
        ("[a]\nsetup bmc nodes=3 direct-cable", "2: direct-cable applies only to two"),
        ("[a]\nsetup xvm empty-host", "2: empty-host needs own-hosts"),
        (HEAD + "on n1 under keepalived: true", "4: keepalived is no stack"),
        (HEAD + "await off-command n1", "4: off-command is no condition"),
        (HEAD + "pause n3", "4: n3 names no nodes"),
        (HEAD + "dead-bmc n1", "4: dead-bmc is no trouble"),
        (HEAD + "wait 5", "4: 5 is no duration"),
        (HEAD + "await luck n1", "4: luck is no condition"),
        (HEAD + "crash n1 for 2s", "4: crash has no duration"),
        (HEAD + "repair pause n1", "4: pause has not begun"),
        (HEAD + "frozen-disk n1\nfull-disk all", "5: n1 still has frozen-disk"),
        (HEAD + "read-only-disk n1\nfull-disk n1", "5: n1 still has read-only-disk"),
        (HEAD + "pause n1\npause all", "5: pause has begun already"),
    ],
)
def test_a_mistake_is_refused_with_its_line(text, message):
    with pytest.raises(ScenarioError, match=f"^file:{message}"):
        parse_scenarios(text, "file")


def test_a_command_can_be_for_one_stack():
    (scenario,) = parse_scenarios(HEAD + "on n2 under quorate: echo a: b", "file")
    assert scenario.steps == (Command("n2", "echo a: b", stack="quorate"),)


def test_seeds_combine_each_setup_with_each_trouble_that_fits_it():
    scenarios = parse_scenarios("".join(map(draw_scenario, range(3000))), "drawn")
    drawn_pairs = {
        (scenario.setup.kind, step.name)
        for scenario in scenarios
        for step in scenario.steps
        if isinstance(step, Trouble)
    }
    assert drawn_pairs == {
        (kind, name) for kind in get_args(Protection) for name in TROUBLES if TROUBLES[name].fits(Setup(kind, 3))
    }
    assert sum(scenario.setup.corosync for scenario in scenarios) == len(scenarios) / 4
    assert any(scenario.workload.kind == "unit" for scenario in scenarios)
    assert draw_scenario(7) == draw_scenario(7)


@pytest.mark.parametrize("kind", CLUSTER_WORKLOADS)
def test_a_workload_can_be_drawn_alone(kind):
    scenarios = parse_scenarios("".join(draw_scenario(seed, workload=kind) for seed in range(20)), "drawn")
    assert {scenario.workload.kind for scenario in scenarios} == {kind}


@pytest.mark.parametrize("kind", get_args(EmulatedProtection))
def test_each_emulator_meets_a_power_cut_a_hang_and_a_split(kind):
    scenarios = [scenario for scenario in read_scenarios(WRITTEN_FILES) if scenario.setup.kind == kind]
    troubles = {scenario.steps[0].name for scenario in scenarios if scenario.name.startswith("emulated-")}
    assert kind in EMULATORS and troubles >= {"power-cut", "hang", "heartbeat-cut"}


def test_the_example_of_the_page_is_a_written_scenario():
    (example,) = parse_scenarios(re.search(r"```ini\n(.*?)```", PAGE.read_text(), re.DOTALL)[1], "page")
    assert example in read_scenarios(WRITTEN_FILES)


def test_the_page_names_every_word_of_the_language():
    options = {*Setup.__struct_encode_fields__, *Workload.__struct_encode_fields__} - {"kind"}
    words = {*TROUBLES, *get_args(Protection), *get_args(EmulatedProtection), *options, *(harm.value for harm in Harm)}
    assert {*words, *CLUSTER_WORKLOADS} - set(re.findall(r"`([\w-]+)", PAGE.read_text())) == set()
