"""Tests the limit on the parts of a dotted name, which keeps tomllib's time and memory small."""

import tomllib

import pytest

from quorate.model.files.toml import NAME_PARTS_MAX, TomlSyntaxError, TomlTooDeepError, values_of
from quorate.tools.client import run_dir
from quorate.tools.failure import CommandFailed

DOTS = "a." * 100
VALUES_WITH_DOTS = [
    f'x = "{DOTS}\\"{DOTS}\\\\"',
    f"x = '{DOTS}\\'",
    f'x = """\n{DOTS}""{DOTS}\\"""{DOTS}\\\n""""',
    f"x = '''\n{DOTS}''{DOTS}'''''",
    f"x = 1 # it's {DOTS}",
    f"x = [{'1.5, ' * 100}]",
    f'"{DOTS}" = ""',
]


@pytest.mark.parametrize("form", ["{} = 1.5", "[{}]", "[[{}]]", "y = {{ {} = 1 }}"])
@pytest.mark.parametrize("part", ["a", ' "=" ', "'#'"])
def test_a_name_may_have_only_so_many_parts(form, part):
    assert values_of(form.format(".".join([part] * NAME_PARTS_MAX)))
    with pytest.raises(TomlTooDeepError) as caught:
        values_of("\n" + form.format(".".join([part] * (NAME_PARTS_MAX + 1))), "f.toml")
    assert (caught.value.problem.source, caught.value.problem.line) == ("f.toml", 2)


@pytest.mark.parametrize("text", VALUES_WITH_DOTS, ids=range(len(VALUES_WITH_DOTS)))
def test_dots_in_values_and_comments_neither_count_nor_hide_a_name(text):
    assert values_of(text) == tomllib.loads(text)
    with pytest.raises(TomlTooDeepError):
        values_of(f"{text}\n{DOTS}a = 1")


@pytest.mark.parametrize("piece", ['"\\', '"""\\', "'''a\n'"])
def test_unclosed_strings_are_scanned_once(piece):
    with pytest.raises(TomlSyntaxError):
        values_of(piece * 100_000)


@pytest.mark.parametrize("text", [f"{DOTS}a = 1", "a = " + "[" * 5000], ids=["name", "lists"])
def test_the_commands_refuse_a_file_that_is_nested_too_deeply(tmp_path, text):
    (tmp_path / "quorate.toml").write_text(text)
    with pytest.raises(CommandFailed, match="quorate check"):
        run_dir({"QUORATE_CONFIG": str(tmp_path / "quorate.toml")})
