"""OCF agent ocf:quorate:VolumeFront: a volume that two controllers export under one identity, each with its own path for the clients.

A promotable clone. The promoted instance serves the volume itself; the other one passes on what clients send to it. When the volume's
RAID set goes to the other controller, requests wait for these seconds and are carried out there.

The agent passes its action to the keeper, the process behind `quorate fronts`, and waits for the answer. It starts the keeper where
there is none. Needs dmsetup, iscsiadm and the kernel's iSCSI target (LIO).
"""

import ipaddress
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import time

SUCCESS, GENERIC, ARGS, UNIMPLEMENTED, PERM, INSTALLED, CONFIGURED, NOT_RUNNING = 0, 1, 2, 3, 4, 5, 6, 7
PROMOTED, DEGRADED, DEGRADED_PROMOTED = 8, 190, 191
UNKNOWN = -1  # the keeper does not have this front
CLIENT_PORT, INNER_PORT = 3260, 3261
TARGET = "iqn.2003-01.org.linux-iscsi"
TARGET_CHARS_MAX = 223
ANSWER_BYTES_MAX = 65_536
SECRET_CHARS_MIN, SECRET_CHARS_MAX = (
    12,
    255,
)  # fewer than 12 are too few for CHAP (RFC 7143), more do not fit into the kernel
HIDDEN = "lrm://"  # what the CIB has in place of a password that cibsecret keeps
CLIENTS_MAX = 256
PROGRAMS = ("dmsetup", "iscsiadm", "modprobe", "quorate")

METADATA = f"""<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="VolumeFront" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">A logical volume of a RAID set (ocf:heartbeat:makeRAID) that two controllers export by iSCSI under one identity.
Run it as a promotable clone with notify=true, its promoted role colocated with the set and ordered after it. When the set changes its
controller, the clients' requests wait and then go on; no session ends.</longdesc>
  <shortdesc lang="en">Volume exported by two storage controllers</shortdesc>
  <parameters>
    <parameter name="set" unique-group="volume" required="1">
      <longdesc lang="en">The RAID set, as in the parameter set of ocf:heartbeat:makeRAID.</longdesc>
      <shortdesc lang="en">RAID set</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="volume" unique-group="volume" required="1">
      <longdesc lang="en">The logical volume.</longdesc>
      <shortdesc lang="en">Logical volume</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="serial" unique="1" required="1">
      <longdesc lang="en">The disk's serial number for its clients, 8 to 32 hexadecimal digits, unlike that of any other disk. By it clients
know that both paths lead to the same disk.</longdesc>
      <shortdesc lang="en">Serial number</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="group">
      <longdesc lang="en">The volume group; default: the set's name with a v before it.</longdesc>
      <shortdesc lang="en">Volume group</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="portals">
      <longdesc lang="en">Where clients reach each controller, as c1:10.0.0.1,10.0.1.1;c2:10.0.0.2,10.0.1.2. Default: port {CLIENT_PORT}
of all addresses.</longdesc>
      <shortdesc lang="en">Addresses for clients</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="inner">
      <longdesc lang="en">Where the controllers reach each other, as c1:10.1.0.1;c2:10.1.0.2 (port {INNER_PORT}). Only the controllers
may be in this network: they know each other by their names alone. Default: the first heartbeat network of quorate.toml.</longdesc>
      <shortdesc lang="en">Addresses between the controllers</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="clients" reloadable="1">
      <longdesc lang="en">The iSCSI names of the clients that may use the volume, separated by blanks. Default: all that reach the
addresses. It can be changed while the volume is used.</longdesc>
      <shortdesc lang="en">Clients that may use the volume</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="user" reloadable="1">
      <longdesc lang="en">The name with which clients log in (CHAP). Default: they need none. It can be changed while the volume is used;
clients that are connected stay connected.</longdesc>
      <shortdesc lang="en">User name for CHAP</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="password" reloadable="1">
      <longdesc lang="en">The password that belongs to user, {SECRET_CHARS_MIN} to {SECRET_CHARS_MAX} characters. Keep it out of the CIB
with cibsecret, as `quorate storage password` does.</longdesc>
      <shortdesc lang="en">Password for CHAP</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="target">
      <longdesc lang="en">What the names of the iSCSI targets begin with. The set, the volume and the node follow.</longdesc>
      <shortdesc lang="en">Beginning of the target names</shortdesc>
      <content type="string" default="{TARGET}"/>
    </parameter>
    <parameter name="known_as" unique="1">
      <longdesc lang="en">What follows there in place of the set and the volume, as in md11-lun. `quorate storage rename` writes it here:
clients go on with the names that they know.</longdesc>
      <shortdesc lang="en">Volume's name in the target names</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="strict_names">
      <longdesc lang="en">Write the names of the iSCSI targets in lower case, and with - in place of _, as the standard wants it.
`quorate storage` sets this for a new volume if its name or that of a controller has such characters.</longdesc>
      <shortdesc lang="en">Target names by the standard</shortdesc>
      <content type="boolean" default="false"/>
    </parameter>
    <parameter name="hold_limit">
      <longdesc lang="en">Requests wait so many seconds at most; then they fail, and clients go on by their other path. Keep it below the
clients' SCSI time-out (30 s in Linux).</longdesc>
      <shortdesc lang="en">Longest pause in seconds</shortdesc>
      <content type="integer" default="20"/>
    </parameter>
    <parameter name="client_silence">
      <longdesc lang="en">A client from which nothing came for so many seconds is taken for lost, and what waits for it is not carried
out. It must be more than the clients' noop_out_interval and noop_out_timeout, each of them, and less than their noop_out_timeout and
replacement_timeout together.</longdesc>
      <shortdesc lang="en">Silence of a lost client in seconds</shortdesc>
      <content type="integer" default="6"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="60s"/>
    <action name="stop" timeout="60s"/>
    <action name="promote" timeout="60s"/>
    <action name="demote" timeout="60s"/>
    <action name="notify" timeout="30s"/>
    <action name="monitor" timeout="20s" interval="10s" depth="0" role="Promoted"/>
    <action name="monitor" timeout="20s" interval="11s" depth="0" role="Unpromoted"/>
    <action name="reload-agent" timeout="20s"/>
    <action name="meta-data" timeout="5s"/>
    <action name="validate-all" timeout="20s"/>
  </actions>
</resource-agent>
"""


class Failure(Exception):
    """`code`: OCF exit code; the text is the exit reason."""

    def __init__(self, code, reason):
        super().__init__(reason)
        self.code = code


def parameter(name, default=""):
    return os.environ.get("OCF_RESKEY_" + name, "").strip() or default


def meta(name, default=""):
    return parameter("CRM_meta_" + name, default)


def named(name, pattern, what, default=""):
    value = parameter(name, default)
    if not value:
        raise Failure(CONFIGURED, f"the parameter {name} is missing: {what}")
    if not re.fullmatch(pattern, value):
        raise Failure(CONFIGURED, f"{name}={value!r}: {what}")
    return value


def milliseconds(name, default, low, high):
    """Of 6, 6s or 1500ms. `low`, `high`: in seconds."""
    given = parameter(name, str(default))
    value, factor = (given[:-2], 1) if given.endswith("ms") else (given.removesuffix("s"), 1000)
    if not value.isascii() or not value.isdigit() or not low * 1000 <= int(value) * factor <= high * 1000:
        raise Failure(CONFIGURED, f"{name}={given!r}: a number of seconds from {low} to {high}")
    return int(value) * factor


def portal(text, port, name):
    """ADDRESS:PORT, as the kernel wants it. A port may be given."""
    address, colon, given = text, "", ""
    if text.count(":") == 1 or "]:" in text:
        address, colon, given = text.rpartition(":")
    try:
        found = ipaddress.ip_address(address.strip("[]"))
    except ValueError:
        raise Failure(CONFIGURED, f"{name}={parameter(name)!r}: {text!r} is no IP address") from None
    if colon and not (given.isascii() and given.isdigit() and 1 <= int(given) <= 65535):
        raise Failure(CONFIGURED, f"{name}={parameter(name)!r}: {given!r} is no port")
    return f"{f'[{found}]' if found.version == 6 else found}:{int(given) if colon else port}"


def addresses(name, port):
    """Node -> its portals, of c1:ADDRESS,ADDRESS;c2:ADDRESS."""
    found = {}
    for part in parameter(name).replace(";", " ").split():
        node, colon, texts = part.partition(":")
        if not colon or not node or node in found:
            raise Failure(CONFIGURED, f"{name}={parameter(name)!r}: give each node once, as c1:10.0.0.1;c2:10.0.0.2")
        found[node] = [portal(text, port, name) for text in texts.split(",")]
    return found


def volume(stopping=False):
    """All that the keeper has to know. Raises Failure(CONFIGURED). `stopping`: two names are enough, because a front keeps what it was
    started with, and a mistake in the rest must not keep it from being stopped."""
    names = {
        "set": named("set", r"[A-Za-z][A-Za-z0-9_]{0,31}", "a letter, then letters, digits and _"),
        "volume": named("volume", r"[A-Za-z][A-Za-z0-9_-]{0,31}", "a letter, then letters, digits, _ and -"),
    }
    try:
        return names | others(names["set"])
    except Failure:
        if stopping:
            return names
        raise


def others(raid):
    found = {
        "group": named("group", r"[A-Za-z0-9+_.][A-Za-z0-9+_.-]{0,63}", "the name of a volume group", f"v{raid}"),
        "serial": named("serial", r"[0-9A-Fa-f]{8,32}", "8 to 32 hexadecimal digits"),
        "target": named("target", r"iqn\.\d{4}-\d\d\.[a-z0-9.:-]+", "a name such as iqn.2026-01.com.example", TARGET),
        "portals": addresses("portals", CLIENT_PORT),
        "hold_limit_ms": milliseconds("hold_limit", 20, 5, 300),
        "client_silence_ms": milliseconds("client_silence", 6, 1, 60),
    }
    if parameter("known_as"):  # the keeper of an earlier release does not know it
        found["known_as"] = named("known_as", r"[A-Za-z][A-Za-z0-9_-]{0,64}", "a letter, then letters, digits, _ and -")
    if named("strict_names", r"(?i:true|yes|on|1|false|no|off|0)", "true or false", "false").lower() in (
        "true",
        "yes",
        "on",
        "1",
    ):
        found["strict_names"] = True
    inner = addresses("inner", INNER_PORT)
    if any(len(each) != 1 for each in inner.values()) or len(inner) == 1:
        raise Failure(CONFIGURED, f"inner={parameter('inner')!r}: one address for each of the controllers")
    found["inner"] = {node: each[0] for node, each in inner.items()}
    outer = {each for portals in found["portals"].values() for each in portals}
    if twice := outer & set(found["inner"].values()):
        raise Failure(
            CONFIGURED, f"{min(twice)} is in portals and in inner: clients and controllers need different ones"
        )
    return found


def access():
    """Who may log in. Raises Failure(CONFIGURED)."""
    clients, user, password = parameter("clients").replace(",", " ").split(), parameter("user"), parameter("password")
    for client in clients:
        if not re.fullmatch(r"(iqn|eui|naa)\.[a-z0-9.:-]{1,219}", client.lower()):
            raise Failure(
                CONFIGURED,
                f"clients: {client!r} is no iSCSI name; a client has its name in /etc/iscsi/initiatorname.iscsi",
            )
    if len(clients) > CLIENTS_MAX:
        raise Failure(CONFIGURED, f"clients: {len(clients)} names, and {CLIENTS_MAX} are the most")
    if bool(user) != bool(password):
        raise Failure(CONFIGURED, "user and password belong together: give both, or none")
    if user and not re.fullmatch(r"[!-~]{1,255}", user) or user == "NULL":
        raise Failure(CONFIGURED, f"user={user!r}: letters, digits and signs without blanks, 255 at most")
    is_elsewhere = password == HIDDEN and sys.argv[1:2] == [
        "validate-all"
    ]  # a check of the configuration does not see it
    if password and not is_elsewhere and not re.fullmatch(rf"[!-~]{{{SECRET_CHARS_MIN},{SECRET_CHARS_MAX}}}", password):
        told = f"letters, digits and signs without blanks, {SECRET_CHARS_MIN} to {SECRET_CHARS_MAX}"
        raise Failure(CONFIGURED, f"the password for CHAP must have {told}")
    return {"clients": sorted({client.lower() for client in clients}), "user": user, "password": password}


def node_name():
    if name := meta("on_node"):
        return name
    try:
        done = subprocess.run(["crm_node", "-n"], capture_output=True, text=True, timeout=10, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return os.uname().nodename
    return done.stdout.strip() or os.uname().nodename


def socket_path():
    return os.path.join(os.environ.get("QUORATE_RUN") or "/run/quorate", "fronts", "socket")


def is_there(found):
    """Whether the kernel has this front."""
    name = f"front-{found['set']}-{found['volume']}"
    try:
        blocks = [each for each in os.listdir("/sys/block") if each.startswith("dm-")]
    except OSError:
        return False
    for block in blocks:
        try:
            with open(f"/sys/block/{block}/dm/name") as file:
                if file.read().strip() == name:
                    return True
        except OSError:
            pass  # it has just gone
    return False


def connect(deadline):
    """To the keeper; it is started where there is none."""
    while True:
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            connection.connect(socket_path())
            return connection
        except OSError as error:
            connection.close()
            if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
                raise Failure(
                    GENERIC, f"the keeper of the fronts does not answer at {socket_path()}: {error.strerror}"
                ) from None
        start_keeper()
        time.sleep(0.05)


def start_keeper():
    """With an environment of its own: it outlives this action, and whoever looks for what an action has left must not find it."""
    program = shutil.which("quorate")
    if program is None:
        raise Failure(INSTALLED, "the command `quorate` is not in PATH")
    kept = ("PATH", "QUORATE_CONFIG", "QUORATE_RUN", "LANG")
    environment = {name: os.environ[name] for name in kept if name in os.environ}
    done = subprocess.run(
        [program, "fronts"], stdin=subprocess.DEVNULL, capture_output=True, text=True, env=environment, check=False
    )
    if done.returncode:
        raise Failure(GENERIC, f"`quorate fronts` failed: {' '.join(done.stderr.split()) or done.returncode}")


def ask(action, found):
    """The keeper's answer: code and reason. An action that is killed goes on there, and the next one finds how far it came."""
    allowed = meta("timeout", "60000")
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + (int(allowed) / 1000 if allowed.isdigit() else 60)
    notices = {name: value for name, value in os.environ.items() if name.startswith("OCF_RESKEY_CRM_meta_notify_")}
    request = {"action": action, "node": node_name(), "volume": found, "environment": notices}
    if action in ("start", "monitor"):
        request["access"] = access()
    with connect(deadline) as connection:
        connection.sendall(json.dumps(request).encode() + b"\n")
        with connection.makefile("rb") as file:
            answer = file.readline(ANSWER_BYTES_MAX)
    code, reason = read(answer)
    if any(request.get("access", {}).values()) and code in (SUCCESS, PROMOTED) and not json.loads(answer).get("admits"):
        told = (
            "everybody may use the volume here, because its keeper is of an earlier release; "
            "move all sets away, and put this node into standby for a moment"
        )
        return {SUCCESS: DEGRADED, PROMOTED: DEGRADED_PROMOTED}[code], told
    return code, reason


def read(answer):
    """Code and reason."""
    try:
        reply = json.loads(answer)
        return reply["code"], reply["reason"]
    except (ValueError, KeyError):
        raise Failure(GENERIC, "the keeper of the fronts ended before it had answered") from None


def validate(found):
    for program in PROGRAMS:
        if shutil.which(program) is None:
            raise Failure(INSTALLED, f"{program} is not installed")
    return SUCCESS


def act(action, found):
    if action == "start":
        validate(found)
        if not meta("promoted_max") and not meta("master_max"):
            raise Failure(
                CONFIGURED,
                "run it as a promotable clone: crm configure clone NAME RESOURCE meta promotable=true notify=true",
            )
        if meta("notify", "false").lower() not in ("true", "yes", "on", "1"):
            raise Failure(
                CONFIGURED,
                "the clone needs the meta attribute notify=true: the controllers hold and go on by notifications",
            )
    elif not os.path.exists(socket_path()) and not is_there(found):
        return {"monitor": NOT_RUNNING, "stop": SUCCESS, "notify": SUCCESS}.get(action, NOT_RUNNING)
    if action == "reload-agent":
        code, reason = ask("monitor", found)
        return told(SUCCESS if code in RUNS else code, reason)
    return told(*ask(action, found))


def told(code, reason):
    if code and reason:
        raise Failure(code, reason)
    return code


RUNS = (SUCCESS, PROMOTED, DEGRADED, DEGRADED_PROMOTED)
ACTIONS = ("start", "stop", "promote", "demote", "notify", "monitor", "status", "reload-agent", "validate-all")


def main(answer=None):
    """`answer`: what the keeper has said to this action already. It is not asked again: a front that was refused its promotion,
    because this node stood still, would get it the second time."""
    action = sys.argv[1] if len(sys.argv) > 1 else os.environ.get("__OCF_ACTION", "")
    if action in ("meta-data", "metadata"):
        sys.stdout.write(METADATA)
        return SUCCESS
    if action not in ACTIONS:
        sys.stderr.write(f"usage: {sys.argv[0]} {{{'|'.join([*ACTIONS, 'meta-data'])}}}\n")
        return UNIMPLEMENTED
    os.environ["PATH"] = os.environ.get("PATH", "") + ":/usr/sbin:/sbin:/usr/bin:/bin"
    try:
        if answer is not None and (answer or action != "monitor"):  # to look again does no harm
            code, reason = read(answer)
            if code != UNKNOWN:
                return told(code, reason)
        found = volume(stopping=action == "stop")
        if action == "validate-all":
            access()
            return validate(found)
        return act("monitor" if action == "status" else action, found)
    except Failure as failure:
        sys.stderr.write(f"{os.environ.get('OCF_EXIT_REASON_PREFIX', 'ocf-exit-reason:')}{failure}\n")
        return failure.code
