"""Test which lines of a failed unit's journal end up in the reason."""

import pytest

from quorate.host.agents.failures.process_exits import explain_unit_result
from quorate.host.agents.unit_journal import select_errors
from quorate.model.agents.error_output import full_reason

BEFORE = ["Starting shop.service - Cluster Controlled shop..."]
AFTER = [
    "shop.service: Main process exited, code=exited, status=1/FAILURE",
    "shop.service: Failed with result 'exit-code'.",
    "Failed to start shop.service - Cluster Controlled shop.",
]
JOURNALS = {
    "Invalid log header checksum": """2027-01-01 10:00:00 0 [Warning] Could not increase number of max_open_files NOISE
2027-01-01 10:00:00 0 [Note] InnoDB: Using crc32 NOISE
2027-01-01 10:00:00 0 [ERROR] InnoDB: Invalid log header checksum
2027-01-01 10:00:00 0 [ERROR] InnoDB: Plugin initialization aborted NOISE
2027-01-01 10:00:00 0 [Note] InnoDB: Starting shutdown NOISE
2027-01-01 10:00:00 0 [ERROR] Aborting""",
    "KeyError: 'port'": """Traceback (most recent call last):
  File "/srv/NOISE.py", line 3, in <module>
    NOISE = settings["port"]
KeyError: 'port'""",
    "Address already in use": """INFO failed over NOISE times
Exception in thread "main" java.lang.IllegalStateException: no server
\tat shop.NOISE.error(Main.java:3)
Caused by: java.net.BindException: Address already in use
\t... 4 more""",
    'unknown directive "lisen"': """nginx: [emerg] unknown directive "lisen" in /etc/nginx/nginx.conf:3
nginx: configuration file /etc/nginx/nginx.conf test failed""",
    "Invalid command 'Lisen'": """AH00526: Syntax error on line 5 of /etc/apache2/ports.conf:
Invalid command 'Lisen'
Action 'start' failed.
The Apache error log may have more information.""",
    "Bad directive": """*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***
Reading the configuration file, at line 2
>>> 'prot 6379'
Bad directive or wrong number of arguments""",
    "Failed to load environment files": "shop.service: Failed to load environment files: No such file or directory",
    "its last message: the licence has run out": "version 3 NOISE\nthe licence has run out",
}


@pytest.mark.parametrize("cause", JOURNALS)
def test_the_error_is_shown_without_the_lines_around_it(cause):
    reason = full_reason("", None, select_errors([*BEFORE, *JOURNALS[cause].splitlines(), *AFTER]))
    assert cause in reason and "NOISE" not in reason and "Cluster Controlled" not in reason


def test_a_silent_unit_has_no_error():
    assert select_errors([*BEFORE, *AFTER]) == ""


@pytest.mark.parametrize(
    ("result", "status", "words"),
    [("timeout", 15, "own timeout"), ("resources", 0, "EnvironmentFile="), ("exit-code", 217, "User=")],
)
def test_systemds_result_explains_a_failure_without_a_journal(result, status, words):
    assert words in explain_unit_result("shop.service", {"Result": result, "ExecMainStatus": status})
    assert explain_unit_result("shop.service", {"Result": "success", "ExecMainStatus": status}) == ""
