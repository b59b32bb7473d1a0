"""A password that an agent repeats is masked, and the rest of its message stays readable."""

from __future__ import annotations

import pytest

from quorate.model.masking.agent_output import collect_secrets, mask_agent_output


@pytest.mark.parametrize(
    ("parameters", "message", "masked"),
    [
        ({"passwd": "Tr0ub4dor"}, "got xTr0ub4dorx", "got x******x"),
        ({"passwd": "swordfish"}, "GET /login/anna-swordfish", "GET /login/anna-******"),
        (
            {"passwd": "abc"},
            "abcd: tool -pabc as a/abc@db refused abc.",
            "abcd: tool -p****** as a/******@db refused ******.",
        ),
        ({"passwd": "mysql"}, "mysqld in /var/lib/mysql refused 'mysql'", "mysqld in /var/lib/mysql refused '******'"),
        ({"passwd": "123"}, "192.0.2.123:1234 refused 123", "192.0.2.123:1234 refused ******"),
        ({"passwd": "password"}, "password: other", "******: ******"),
        ({"url": "db://anna:p%40ss1@db/"}, "refused p@ss1", "refused ******"),
        ({"private_key": "first+line\nsecond+line"}, "refused first+line", "refused ******"),
    ],
)
def test_a_repeated_password_is_masked(parameters: dict[str, str], message: str, masked: str) -> None:
    assert mask_agent_output(message, collect_secrets(parameters)) == masked


@pytest.mark.parametrize(
    "parameters", [*({"passwd": text} for text in ("", " ", "1", "on", "e", "exit", "rea")), {"keyfile": "/data/k"}]
)
def test_a_short_password_or_a_path_garbles_nothing(parameters: dict[str, str]) -> None:
    message = "ocf-exit-reason:cannot read /data/k on n1: code 1"
    assert mask_agent_output(message, collect_secrets(parameters)) == message


def test_a_value_from_cibsecret_is_a_secret_under_any_name() -> None:
    assert collect_secrets({"user": "anna", "host": "db"}, {"user": "lrm://", "host": "db"}) == ("anna",)


def test_the_error_for_a_missing_user_is_no_secret() -> None:
    message = "Failed to determine user credentials: No such process"
    assert mask_agent_output(message, ()) == message
