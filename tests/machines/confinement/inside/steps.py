"""In a machine: a node, a lock service and a witness from the installed package, and what must be so under the policy."""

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
from quorate.host import confinement, realtime
from quorate.model.confinement import CONFINED_ROLES, TRIAL_NAME
from quorate.model.words import in_words
from quorate.tools.confinement import problems

SHARED, ETC, NODE = Path("/mnt"), Path("/etc/quorate"), os.environ["node"]
PATIENCE_SECONDS = 1800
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
# Both agents only write down as what they run.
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
started: dict[str, int] = {}


def say(text: str) -> None:
    print(f"@ {NODE}: {text}", flush=True)


def until(what: str, is_so: Callable[[], object]) -> None:
    end = time.time() + PATIENCE_SECONDS
    while not is_so():
        if time.time() > end:
            raise TimeoutError(what)
        time.sleep(10)
    say(what)


def fork(name: str, act: Callable[[], object]) -> int:
    """In place of a program, which would load all modules again. What it says is in /var/log/NAME.out."""
    if (process := os.fork()) == 0:
        code = 1
        try:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            output = os.open(f"/var/log/{name}.out", os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o644)
            os.dup2(output, 1)
            os.dup2(output, 2)
            realtime.name_process(name, "run")
            code = int(bool(act()))
        except SystemExit as end:
            code = int(bool(end.code))
        except Exception as error:
            print(repr(error))
        finally:
            sys.stdout.flush()
            os._exit(code)
    return process


def done(name: str, act: Callable[[], object]) -> tuple[bool, str]:
    return os.waitpid(fork(name, act), 0)[1] == 0, Path(f"/var/log/{name}.out").read_text().strip()


def command(*words: str) -> tuple[bool, str]:
    return done("command", lambda: quorate.cli.main.main(words))


def ask(url: str, body: str | None = None, token: str = TOKEN) -> str:
    """The answer, or why there is none."""
    scheme, _, place, path = url.split("/", 3)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # of this machine's own servers
    made = (
        http.client.HTTPSConnection(place, context=context, timeout=300)
        if scheme == "https:"
        else http.client.HTTPConnection(place)
    )
    try:
        with contextlib.closing(made):
            headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
            made.request("GET" if body is None else "POST", f"/{path}", body, headers)
            return made.getresponse().read().decode()
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def answers(what: str, text: str, url: str, body: str | None = None, token: str = TOKEN) -> None:
    def is_right() -> bool:
        if text not in (answer := ask(url, body, token)):
            print(f"{url}: {answer[:200]}", flush=True)
        return text in answer

    until(what, is_right)


def denied() -> list[problems.Denial]:
    """As the doctor reads them, from the kernel's log."""
    return list(
        problems.parse_denials(subprocess.check_output(["dmesg", "--syslog"], text=True, errors="replace").splitlines())
    )


def running() -> list[problems.ConfinedProcess]:
    return problems.running_processes(problems.active_security_module())


def set_up() -> None:
    """No port is the default one. A trial may take long here."""
    source = Path(confinement.__file__)
    source.write_text(re.sub(r"\nTRIAL_SECONDS = .*", f"\nTRIAL_SECONDS = {PATIENCE_SECONDS}", source.read_text()))
    confinement.TRIAL_SECONDS = PATIENCE_SECONDS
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
    started["node"] = fork("quorate", lambda: quorate.cli.main.main(["run"]))
    started["arbiter"] = fork("quorate-arbiter", lambda: quorate.cli.quorate_arbiter.main(["run"]))
    started["witness"] = fork("quorate-witness", lambda: quorate.cli.quorate_witness.main(["run"]))


def third_parties() -> None:
    answers(
        "the lock service answers",
        "owner",
        "https://localhost:6480/v1/locks/trial",
        '{"operation": "acquire", "ttl_ms": 2000}',
    )
    power = "https://localhost:6482/v1/clusters/pair/power"
    answers("the witness runs its fence agent", '"on"', power, '{"action": "status", "target": "n2"}')
    say(f"the fence agent has run as {(label := Path('/run/fence-label').read_text().strip())}")
    assert "quorate" not in label


def all_confined() -> None:
    until(
        "all have entered, or given a reason",
        lambda: sum(bool(each.is_confined or each.unconfined_reason) for each in running()) == len(CONFINED_ROLES),
    )
    for each in running():
        say(f"  {each.role}: {each.label} {each.unconfined_reason or ''}")
    assert all(each.is_confined and each.is_enforced for each in running())


def cluster() -> None:
    if NODE == "n1":
        change = ["cibadmin", "--modify", "--allow-create", "--scope", "configuration", "--xml-text", CONFIGURATION]
        until("the cluster takes a configuration", lambda: subprocess.run(change, check=False).returncode == 0)
    until(
        "the cluster has started a resource here",
        lambda: Path("/run/agent-label").exists() and Path("/run/agent-label").read_text(),
    )
    say(f"the resource agent has run as {(label := Path('/run/agent-label').read_text().strip())}")
    assert "quorate" not in label


def servers() -> None:
    answers("the receiver of answers refuses an old link", "Cluster guarded", "http://localhost:8480/answer?t=old")
    answers(
        "the store takes a value",
        "revision",
        "http://127.0.0.1:2379/v3/kv/put",
        '{"key": "L3NlcnZpY2UvYQ==", "value": "Yg=="}',
    )


def console() -> None:
    answers("the metrics are served", "ha_cluster", "http://localhost:9664/metrics")
    answers("the console serves its style sheet", "color", "https://localhost:8443/static/page.css", None, "")


def api() -> None:
    until(
        "a token is made",
        lambda: command("token", "create", f"t{time.time():.0f}", "--user", "root", "--scope", "configure")[0],
    )
    token, at = re.findall(r"qc_\S+", Path("/var/log/command.out").read_text())[0], "https://localhost:8443/api/v1"
    answers("the API shows the nodes", '"n2"', f"{at}/status", None, token)
    answers("the API works out an action", "etag", f"{at}/nodes/n2/standby?dry_run=true", "{}", token)


def rotation() -> None:
    os.rename("/var/log/quorate.log", "/var/log/quorate.log.1")
    os.kill(started["node"], signal.SIGHUP)
    until("the log is rotated", Path("/var/log/quorate.log").exists)


def no_denial() -> None:
    assert not (found := denied()), found
    say("nothing was denied in ordinary work")


def forbidden() -> None:
    def allowed(role: str) -> list[str]:
        assert not role or not confinement.enter(role, ())
        found = []
        for name, act in FORBIDDEN.items():
            with contextlib.suppress(PermissionError):
                act()
                found.append(name)
        print(found)
        return found

    Path("/var/lib/quorate/cib").mkdir(parents=True, exist_ok=True)
    assert allowed("") == list(FORBIDDEN)
    for role in CONFINED_ROLES:
        assert (found := done(TRIAL_NAME, partial(allowed, role))) == (True, "[]"), found
        say(f"{role} is denied: {', '.join(FORBIDDEN)}")


def other_place() -> None:
    """The running engine is denied a key that was moved, and goes on. The next engine stays outside, and says why."""
    (engine,) = (each.pid for each in running() if each.role == "engine")
    shutil.copy(KEY, ELSEWHERE)
    KEY.unlink()
    KEY.symlink_to(ELSEWHERE)
    os.kill(engine, signal.SIGHUP)
    until("the engine is denied its key in /srv", denied)
    tell(denied())
    assert any(each.pid == engine for each in running())
    os.kill(engine, signal.SIGKILL)
    until(
        "the next engine runs unconfined",
        lambda: any(each.role == "engine" and each.unconfined_reason for each in running()),
    )
    assert str(ELSEWHERE) in tell([])


def tell(found: list[problems.Denial]) -> str:
    judged = problems.check_processes(problems.active_security_module(), running(), found)
    said = " | ".join(" | ".join((in_words(each.said), *each.lines)) for each in judged)
    say(f"doctor: {said}")
    return said


def main() -> None:
    say(f"Linux {os.uname().release} with {problems.active_security_module()}")
    steps = (
        set_up,
        forbidden,
        start,
        third_parties,
        servers,
        cluster,
        no_denial,
        console,
        all_confined,
        rotation,
        api,
        no_denial,
    )
    for step in steps:
        step()
    say("has done its work")
    until("both have done their work", (SHARED / "worked").exists)
    other_place()
