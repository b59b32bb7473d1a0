"""The checks inside a machine: run a node, a lock service and a witness from the installed package under the policy."""

from __future__ import annotations

import contextlib
import hashlib
import http.client
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import quorate.arbiter_servers.witness.server
import quorate.cli.main
import quorate.cli.quorate_arbiter
import quorate.cli.quorate_witness
from quorate.cli.quorate_arbiter import write_certificate
from quorate.host.process import confinement, realtime
from quorate.model.access.confinement import CONFINED_ROLES, TRIAL_NAME
from quorate.model.words import in_words
from quorate.tools.confinement import problems

SHARED, ETC, NODE = Path("/mnt"), Path("/etc/quorate"), os.environ["node"]
TIMEOUT_SECONDS = 1800
TOKEN = "qa_" + "t" * 43
KEY, ELSEWHERE = ETC / "authkey", Path("/srv/authkey")
NODE_FILE = f"""\
cluster = "guarded"
node = "{NODE}"
token_ms = 30000
manager_stall_ms = 600000
log_file = "/var/log/quorate.log"
console = {{listen = "0.0.0.0:8443", metrics_listen = "0.0.0.0:9664"}}
alerts = {{answer_listen = "0.0.0.0:8480", answer_url = "http://{NODE}:8480"}}
store = {{nodes = ["n1", "n2"], listen = "127.0.0.1:2379"}}
nodes = [{{name = "n1", id = 1}}, {{name = "n2", id = 2}}]
links = [{{name = "net0", kind = "udp", port = 6405, addresses = {{n1 = "10.77.0.1", n2 = "10.77.0.2"}}}}]
"""
LISTEN = 'listen = {port = %d, certificate = "/etc/quorate/third.crt", key = "/etc/quorate/third.key"}\n'
HASH = hashlib.sha256(TOKEN.encode()).hexdigest()
ARBITER_FILE = LISTEN % 6480 + f'clients = [{{name = "n1", token_sha256 = "{HASH}"}}]\n'
WITNESS_FILE = (
    LISTEN % 6482
    + f"""\
[[clusters]]
name = "pair"
nodes = [{{name = "n1", token_sha256 = "{HASH}"}},
         {{name = "n2", token_sha256 = "{2:064}", power = [{{agent = "fence_label", timeout_ms = 600000}}]}}]
"""
)
# Both agents only record the security label under which they run.
FENCE_AGENT = '#!/bin/sh\nread -r label </proc/self/attr/current; echo "$label" >/run/fence-label\n'
AGENT = """#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="Label"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
start) read -r label </proc/self/attr/current; echo "$label" >/run/agent-label ;;
stop) rm -f /run/agent-label ;;
monitor) [ -e /run/agent-label ] || exit 7 ;;
esac
"""
CONFIGURATION = """<configuration><crm_config><cluster_property_set id="trial">
<nvpair id="fencing" name="stonith-enabled" value="false"/><nvpair id="two" name="two-nodes-without-defence" value="accepted"/>
</cluster_property_set></crm_config><op_defaults><meta_attributes id="ops"><nvpair id="slow" name="timeout" value="900s"/></meta_attributes>
</op_defaults><resources><clone id="labels"><primitive id="label" class="ocf" provider="trial" type="Label"/></clone></resources>
</configuration>"""
FORBIDDEN: dict[str, Callable[[], object]] = {
    "read /root/forbidden": lambda: open("/root/forbidden").close(),
    "write /root/forbidden": lambda: open("/root/forbidden", "a").close(),
    "list /var/lib/quorate/cib": lambda: os.listdir("/var/lib/quorate/cib"),
    "run /bin/sh": lambda: subprocess.run(["/bin/sh", "-c", ":"], check=True),
}
pids: dict[str, int] = {}


def say(text: str) -> None:
    print(f"@ {NODE}: {text}", flush=True)


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.time() + TIMEOUT_SECONDS
    while not condition():
        if time.time() > deadline:
            raise TimeoutError(what)
        time.sleep(10)
    say(what)


def fork(name: str, action: Callable[[], object]) -> int:
    """Run `action` in a child process and return its PID. Its output goes to /var/log/NAME.out.

    This replaces starting a program, which would import all modules again.
    """
    if (pid := os.fork()) == 0:
        code = 1
        try:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            output = os.open(f"/var/log/{name}.out", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o644)
            os.dup2(output, 1)
            os.dup2(output, 2)
            realtime.name_process(name, "run")
            code = int(bool(action()))
        except SystemExit as system_exit:
            code = int(bool(system_exit.code))
        except Exception as error:
            print(repr(error))
        finally:
            sys.stdout.flush()
            os._exit(code)
    return pid


def run_in_child(name: str, action: Callable[[], object]) -> tuple[bool, str]:
    """Run `action` in a child process and wait for it. Return whether it succeeded, and its output."""
    return os.waitpid(fork(name, action), 0)[1] == 0, Path(f"/var/log/{name}.out").read_text().strip()


def run_quorate(*words: str) -> tuple[bool, str]:
    return run_in_child("command", lambda: quorate.cli.main.main(words))


def http_request(url: str, body: str | None = None, token: str = TOKEN) -> str:
    """Send an HTTP request, and return the response body or the error."""
    scheme, _, host, path = url.split("/", 3)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the servers are on this machine
    connection = (
        http.client.HTTPSConnection(host, context=context, timeout=300)
        if scheme == "https:"
        else http.client.HTTPConnection(host)
    )
    try:
        with contextlib.closing(connection):
            headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
            connection.request("GET" if body is None else "POST", f"/{path}", body, headers)
            return connection.getresponse().read().decode()
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def wait_for_response(what: str, text: str, url: str, body: str | None = None, token: str = TOKEN) -> None:
    """Repeat a request until its response contains `text`."""

    def is_right() -> bool:
        if text not in (answer := http_request(url, body, token)):
            print(f"{url}: {answer[:200]}", flush=True)
        return text in answer

    until(what, is_right)


def read_denials() -> list[problems.Denial]:
    """Return the denials in the kernel log, parsed as `quorate doctor` does."""
    return list(
        problems.parse_denials(subprocess.check_output(["dmesg", "--syslog"], text=True, errors="replace").splitlines())
    )


def running_processes() -> list[problems.ConfinedProcess]:
    return problems.running_processes(problems.active_security_module())


def set_up() -> None:
    """Write the configuration, with no default ports. Extend the confinement trial's timeout for this slow machine."""
    source = Path(confinement.__file__)
    source.write_text(re.sub(r"\nTRIAL_SECONDS = .*", f"\nTRIAL_SECONDS = {TIMEOUT_SECONDS}", source.read_text()))
    confinement.TRIAL_SECONDS = TIMEOUT_SECONDS
    files = {
        ETC / "quorate.toml": NODE_FILE,
        ETC / "arbiter.toml": ARBITER_FILE,
        ETC / "witness.toml": WITNESS_FILE,
        KEY: (SHARED / "authkey").read_text(),
        Path("/root/forbidden"): "harmless\n",
        Path("/usr/sbin/fence_label"): FENCE_AGENT,
        Path("/usr/lib/ocf/resource.d/trial/Label"): AGENT,
    }
    for file, text in files.items():
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        file.chmod(0o755 if text.startswith("#!") else 0o600)
    write_certificate(ETC / "third.crt", ETC / "third.key", ("localhost",))


def start() -> None:
    pids["node"] = fork("quorate", lambda: quorate.cli.main.main(["run"]))
    pids["arbiter"] = fork("quorate-arbiter", lambda: quorate.cli.quorate_arbiter.main(["run"]))
    pids["witness"] = fork("quorate-witness", lambda: quorate.cli.quorate_witness.main(["run"]))


def check_arbiter_and_witness() -> None:
    wait_for_response(
        "the lock service answers",
        "owner",
        "https://localhost:6480/v1/locks/trial",
        '{"operation": "acquire", "ttl_ms": 2000}',
    )
    power = "https://localhost:6482/v1/clusters/pair/power"
    wait_for_response("the witness runs its fence agent", '"on"', power, '{"action": "status", "target": "n2"}')
    say(f"the fence agent has run as {(label := Path('/run/fence-label').read_text().strip())}")
    assert "quorate" not in label


def check_all_confined() -> None:
    until(
        "each process is confined or reports why not",
        lambda: (
            sum(bool(process.is_confined or process.unconfined_reason) for process in running_processes())
            == len(CONFINED_ROLES)
        ),
    )
    for process in running_processes():
        say(f"  {process.role}: {process.label} {process.unconfined_reason or ''}")
    assert all(process.is_confined and process.is_enforced for process in running_processes())


def check_resource_agent() -> None:
    if NODE == "n1":
        change = ["cibadmin", "--modify", "--allow-create", "--scope", "configuration", "--xml-text", CONFIGURATION]
        until("the cluster accepts a configuration", lambda: subprocess.run(change, check=False).returncode == 0)
    until(
        "the cluster has started a resource here",
        lambda: Path("/run/agent-label").exists() and Path("/run/agent-label").read_text(),
    )
    say(f"the resource agent has run as {(label := Path('/run/agent-label').read_text().strip())}")
    assert "quorate" not in label


def check_servers() -> None:
    wait_for_response(
        "the listener for alert answers refuses an old link", "Cluster guarded", "http://localhost:8480/answer?t=old"
    )
    wait_for_response(
        "the store accepts a value",
        "revision",
        "http://127.0.0.1:2379/v3/kv/put",
        '{"key": "L3NlcnZpY2UvYQ==", "value": "Yg=="}',
    )


def check_console() -> None:
    wait_for_response("the metrics are served", "ha_cluster", "http://localhost:9664/metrics")
    wait_for_response("the console serves its style sheet", "color", "https://localhost:8443/static/page.css", None, "")


def check_api() -> None:
    until(
        "a token is created",
        lambda: run_quorate("token", "create", f"t{time.time():.0f}", "--user", "root", "--scope", "configure")[0],
    )
    token, base_url = (
        re.findall(r"qc_\S+", Path("/var/log/command.out").read_text())[0],
        "https://localhost:8443/api/v1",
    )
    wait_for_response("the API shows the nodes", '"n2"', f"{base_url}/status", None, token)
    wait_for_response("the API plans an action", "etag", f"{base_url}/nodes/n2/standby?dry_run=true", "{}", token)


def check_log_rotation() -> None:
    os.rename("/var/log/quorate.log", "/var/log/quorate.log.1")
    os.kill(pids["node"], signal.SIGHUP)
    until("the log is rotated", Path("/var/log/quorate.log").exists)


def check_no_denials() -> None:
    assert not (denials := read_denials()), denials
    say("nothing was denied in normal operation")


def check_forbidden_actions() -> None:
    """Check that each confined role is denied the forbidden actions, which an unconfined process may perform."""

    def try_forbidden_actions(role: str) -> list[str]:
        assert not role or not confinement.enter(role, ())
        permitted = []
        for name, action in FORBIDDEN.items():
            with contextlib.suppress(PermissionError):
                action()
                permitted.append(name)
        print(permitted)
        return permitted

    Path("/var/lib/quorate/cib").mkdir(parents=True, exist_ok=True)
    assert try_forbidden_actions("") == list(FORBIDDEN)
    for role in CONFINED_ROLES:
        assert (result := run_in_child(TRIAL_NAME, partial(try_forbidden_actions, role))) == (True, "[]"), result
        say(f"{role} is denied: {', '.join(FORBIDDEN)}")


def check_moved_key() -> None:
    """Move the key to a path that the policy does not cover.

    The running engine must be denied the key and keep running. The next engine must run unconfined and report why.
    """
    (engine,) = (process.pid for process in running_processes() if process.role == "engine")
    shutil.copy(KEY, ELSEWHERE)
    KEY.unlink()
    KEY.symlink_to(ELSEWHERE)
    os.kill(engine, signal.SIGHUP)
    until("the engine is denied its key in /srv", read_denials)
    report_findings(read_denials())
    assert any(process.pid == engine for process in running_processes())
    os.kill(engine, signal.SIGKILL)
    until(
        "the next engine runs unconfined",
        lambda: any(process.role == "engine" and process.unconfined_reason for process in running_processes()),
    )
    assert str(ELSEWHERE) in report_findings([])


def report_findings(denials: list[problems.Denial]) -> str:
    """Print and return what `quorate doctor` would report for these denials and the running processes."""
    findings = problems.check_processes(problems.active_security_module(), running_processes(), denials)
    report = " | ".join(" | ".join((in_words(finding.localized_message), *finding.lines)) for finding in findings)
    say(f"doctor: {report}")
    return report


def main() -> None:
    say(f"Linux {os.uname().release} with {problems.active_security_module()}")
    steps = (
        set_up,
        check_forbidden_actions,
        start,
        check_arbiter_and_witness,
        check_servers,
        check_resource_agent,
        check_no_denials,
        check_console,
        check_all_confined,
        check_log_rotation,
        check_api,
        check_no_denials,
    )
    for step in steps:
        step()
    say("has done its work")
    until("both have done their work", (SHARED / "worked").exists)
    check_moved_key()
