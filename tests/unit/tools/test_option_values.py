"""The shell refuses a misspelt cluster option. crm_attribute sets it, as Pacemaker's does, with a warning."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.cib import Cib, options_at
from quorate.tools.invocation import capturing_invocation
from quorate.tools.pacemaker_commands import execute
from quorate.tools.pacemaker_commands.crm_verify import verify_cib
from tests.messages import has_message

from .bad_input_helpers import A, a_with, option, two_nodes, verify
from .fake_manager import FakeManager


def attribute(path: Path, name: str, value: str) -> tuple[int, str]:
    call, _, err = capturing_invocation(
        "crm_attribute", "-t", "crm_config", "-n", name, "-v", value, environ={"CIB_file": str(path)}
    )
    return execute(call), err.getvalue()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    file = tmp_path / "cib.xml"
    file.write_text(two_nodes(A))
    return file


@pytest.mark.parametrize(
    ("name", "value"), [("stonith-enabled", "ture"), ("no-quorum-policy", "frezee"), ("dc-deadtime", "soon")]
)
def test_crm_attribute_sets_an_invalid_value_and_says_what_applies(path: Path, name: str, value: str) -> None:
    code, err = attribute(path, name, value)
    assert code == 0 and f"{name}='{value}'" in err and has_message(err, "values.default-holds")
    assert f'value="{value}"' in path.read_text()


def test_crm_attribute_takes_any_case(path: Path) -> None:
    assert attribute(path, "no-quorum-policy", "Freeze") == (0, "")
    assert options_at(Cib.parse(path.read_bytes()), 0).effective_no_quorum_policy == "freeze"


def test_names_without_a_reader_are_set_with_a_warning(path: Path) -> None:
    code, err = attribute(path, "my-own", "x")
    assert code == 0 and has_message(err, "values.unknown", name="'my-own'")
    code, err = attribute(path, "stonith-max-attempts", "3")
    assert code == 0 and "no effect here" in err and "never given up" in err
    assert attribute(path, "last-lrm-refresh", "1")[1] == ""


@pytest.mark.parametrize(
    ("name", "value", "told"),
    [
        ("is-managed", "ture", "is-managed='ture': must be true or false; it counts as false"),
        ("maintenance", "yse", "maintenance='yse': must be true or false; it counts as false"),
        (
            "multiple-active",
            "dance",
            "must be one of block, stop_only, stop_start, stop_unexpected; it counts as stop_start",
        ),
    ],
)
def test_crm_verify_names_a_misspelt_meta_attribute(name: str, value: str, told: str) -> None:
    assert f"warning: resource a: {name}=" in verify(two_nodes(a_with(name, value)), "-V")[1]
    assert told in verify(two_nodes(a_with(name, value)), "-V")[1]


def test_crm_mon_shows_an_invalid_value_at_the_top(tmp_path: Path) -> None:
    resources = a_with("is-managed", "ture")
    with FakeManager(str(tmp_path)) as manager:
        manager.cib = Cib.parse(two_nodes(resources, options=option("no-quorum-policy", "frezee")).encode())
        call, out, _ = capturing_invocation("crm_mon", "-1V", environ={"QUORATE_RUN": str(tmp_path), "TZ": "UTC"})
        assert execute(call) == 0
    # Resources that are down are listed above it.
    shown = [line for line in out.getvalue().splitlines() if "NOT A VALID VALUE" in line]
    assert shown[0].startswith("!! NOT A VALID VALUE: no-quorum-policy='frezee'") and has_message(
        shown[0], "values.default-holds", default="stop"
    )
    assert shown[1] == "!! NOT A VALID VALUE: resource a: is-managed='ture': must be true or false; it counts as false"


@pytest.mark.parametrize(
    ("words", "told"),
    [
        ("stonith-enabled", "false"),
        ("-t symmetric-cluster", "true"),
        ("-t maintenance-mode", "false"),
        ("symmetric-cluster -t", "true"),
        ("maintenance-mode --true", "false"),
        ("cluster-ipc-limit", "500"),
    ],
)
def test_the_shell_prints_an_option_with_its_default(path: Path, words: str, told: str) -> None:
    call, out, _ = capturing_invocation(
        "crm", "configure", "get-property", *words.split(), environ={"CIB_file": str(path)}
    )
    assert execute(call) == 0 and out.getvalue() == f"{told}\n"


def test_the_shell_refuses_a_misspelt_option(path: Path) -> None:
    before = path.read_bytes()
    call, _, err = capturing_invocation(
        "crm", "configure", "property", "no-quorum-policy=frezee", environ={"CIB_file": str(path)}
    )
    assert execute(call) == 1 and has_message(
        err.getvalue(), "values.listed", name="no-quorum-policy", value="'frezee'", values="stop"
    )
    assert path.read_bytes() == before


def test_a_misspelt_meta_attribute_is_set_with_a_warning(path: Path) -> None:
    """Pacemaker's commands accept it too. The value that applies instead is reported at once."""
    warning = "resource a: is-managed='ture': must be true or false; it counts as false"
    environ = {"CIB_file": str(path)}
    call, _, err = capturing_invocation(
        "crm_resource", "-r", "a", "--meta", "-p", "is-managed", "-v", "ture", environ=environ
    )
    assert execute(call) == 0 and warning in err.getvalue()
    assert warning in verify_cib(path.read_bytes(), 0)[1]
    call, out, err = capturing_invocation(
        "crm", "configure", "clone", "c", "a", "meta", "interleave=yse", environ=environ
    )
    execute(call)
    assert "resource c: interleave='yse': must be true or false; it counts as false" in out.getvalue() + err.getvalue()


def test_an_option_that_another_name_overrides_is_reported(path: Path) -> None:
    assert attribute(path, "fencing-enabled", "false") == (0, "")
    code, err = attribute(path, "stonith-enabled", "true")
    assert code == 0 and has_message(
        err, "values.overruled", name="stonith-enabled", value="true", winner="fencing-enabled", counts="false"
    )
    assert "stonith-enabled=true has no effect" in verify(path.read_text(), "-V")[1]
    assert attribute(path, "stonith-enabled", "false") == (0, "")


def test_a_misspelt_option_gets_a_suggestion(path: Path) -> None:
    assert "did you mean 'stonith-enabled'?" in attribute(path, "stonith-enable", "true")[1]


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (
            "crm_resource -r a --meta -p resource-stickyness -v 5",
            "'resource-stickyness' is not known; did you mean 'resource-stickiness'?",
        ),
        ("crm_resource -r a --meta -p resource-stickiness -v 1.000", "resource-stickiness='1.000' counts as 1:"),
        ("crm_resource -r a --meta -p my-own -v 1.000", ""),
        ("crm_attribute -t rsc_defaults -n migration-treshold -v 5", "did you mean 'migration-threshold'?"),
        ("crm_attribute -t op_defaults -n timeout -v 1.5min", "timeout='1.5min' counts as 1min:"),
        ("crm_attribute -t crm_config -n cluster-delay -v 1,5min", "must be a time"),
        ("crm_attribute -t crm_config -n batch-limit -v 1,000", "batch-limit='1,000' counts as 1:"),
    ],
)
def test_each_command_warns_of_a_misleading_value(path: Path, words: str, told: str) -> None:
    call, _, err = capturing_invocation(*words.split(), environ={"CIB_file": str(path)})
    assert execute(call) == 0 and told in err.getvalue()
    assert bool(err.getvalue()) == bool(told)
