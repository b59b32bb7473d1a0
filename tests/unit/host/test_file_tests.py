"""Tests of which tests a push runs, and as whom."""

from unittest import mock

import pytest

from quorate.base.checks import programs
from quorate.host import file_tests
from quorate.host.file_tests import run_file_tests
from quorate.host.readiness.unit_commands import UnitCommand, build_program_test, expand_arguments
from quorate.model.cib import Cib
from tests.unit.host.unit_helpers import install_units


@pytest.mark.parametrize(
    ("argv", "expected"),
    [
        (
            "/usr/sbin/haproxy -Ws -f ${CONFIG} -p /run/pid $EXTRAOPTS",
            "/usr/sbin/haproxy -c -f /etc/a.cfg -f /etc/b.cfg",
        ),
        ("/usr/sbin/nginx -c ${CONFIG}", "/usr/sbin/nginx -t -q -c /etc/a.cfg"),
        ("/usr/sbin/apachectl start", "/usr/sbin/apachectl -t"),
        ("/usr/sbin/php-fpm --nodaemonize", "/usr/sbin/php-fpm -t"),
        (
            "/usr/sbin/php-fpm8.2 --nodaemonize --fpm-config ${CONFIG}",
            "/usr/sbin/php-fpm8.2 -t --fpm-config /etc/a.cfg",
        ),
        ("/usr/sbin/php-fpm -F -R -y ${CONFIG}", "/usr/sbin/php-fpm -t -R -y /etc/a.cfg"),
        ("/usr/sbin/php-fpm --fpm-config=${CONFIG}", "/usr/sbin/php-fpm -t --fpm-config /etc/a.cfg"),
        ("/usr/bin/gunicorn -c ${CONFIG}", ""),
    ],
)
def test_a_known_program_tests_the_configuration_that_its_unit_names(argv, expected):
    words = expand_arguments(argv.split(), {"CONFIG": "/etc/a.cfg", "EXTRAOPTS": "-S /run/master.sock -f /etc/b.cfg"})
    assert " ".join(build_program_test(list(words)) or ()) == expected


def build_cib(test):
    pairs = f'<nvpair id="a" name="files" value="/etc/shop"/><nvpair id="b" name="files-test" value="{test}"/>'
    group = f'<group id="shop"><meta_attributes id="m">{pairs}</meta_attributes><primitive id="p" class="systemd" type="p"/></group>'
    return Cib.parse(f"<cib><configuration><resources>{group}</resources></configuration><status/></cib>".encode())


def test_systemd_is_asked_for_the_command_of_a_unit(monkeypatch, tmp_path):
    command = ("/usr/sbin/haproxy", ["haproxy", "-f", "${CONFIG}"])
    install_units(monkeypatch, {"p.service": {"ExecStart": [command], "User": "", "Environment": ["CONFIG=/a.cfg"]}})
    monkeypatch.setattr(programs, "run", mock.Mock(return_value=programs.ProgramResult(code=0, data=b"")))
    results = run_file_tests(build_cib("/bin/true"), "shop", node="n1", run_directory=tmp_path)
    assert [result.command for result in results] == ["/bin/true", "/usr/sbin/haproxy -c -f /a.cfg"]


def run_with(monkeypatch, tmp_path, test, user):
    monkeypatch.setattr(file_tests, "_query_member", lambda member: UnitCommand(user=user))
    monkeypatch.setattr(programs, "run", run := mock.Mock(return_value=programs.ProgramResult(code=3, data=b"no")))
    return run_file_tests(build_cib(test), "shop", node="n1", run_directory=tmp_path), run


@pytest.mark.parametrize(("user", "expected"), [("", "nobody"), ("shop", "shop")])
def test_files_test_has_neither_root_nor_a_network(monkeypatch, tmp_path, user, expected):
    (result,), run = run_with(monkeypatch, tmp_path, "/usr/bin/shop --check", user)
    assert run.call_args.kwargs["sandbox"] == programs.Sandbox(user=expected, has_own_network=True)
    assert (result.problem, result.has_run) == ("no", True)


def test_a_test_without_a_path_is_no_pass(monkeypatch, tmp_path):
    (result,), run = run_with(monkeypatch, tmp_path, "shop --check", "")
    assert "absolute path" in result.problem and not result.has_run and not run.called
