"""Facts about decoders that the fuzzer cannot derive from the source. The keys are "module:function"."""

from __future__ import annotations

import base64
import contextlib
import gzip
import hashlib
import io
import os
import re
import tarfile
import zlib
from collections.abc import Callable
from typing import Any

import msgspec

from quorate.core.arbitration.disk_format import Fault, Header
from quorate.model.addresses import network
from quorate.model.entries import Position
from quorate.model.files import authkey, remote_key
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings, pack_settings
from quorate.model.state import files, incidents
from quorate.model.store import backup
from quorate.tools.shell.language import lexer
from quorate.tools.shell.language.sets import ParseContext

from .values import as_bytes, as_text

KEY = b"k" * 32
SYSFS_BYTES_MAX = 4096
HEADER = Header(disk=b"d" * 16, key=KEY, block_bytes=512, cluster="c", created_at=1, base_term=1, nodes=(1, 2))
CONTEXT = ParseContext(find_element=lambda id: None, resolve_agent=lambda spec: ("ocf", "heartbeat", spec))
# Values for a decoder's other parameters, by name.
ARGUMENTS: dict[str, Any] = {
    "source": "fuzz",
    "agent": "fence_x",
    "node": "n1",
    "now": 1_700_000_000,
    "wall": 1_700_000_000,
    "wall_seconds": 1_700_000_000,
    "cluster": "c",
    "keys": (KEY,),
    "key": "k",
    "socket_id": "n1",
    "generation": 1,
    "version": 4,
    "hop_limit": 255,
    "address": "127.0.0.1",
    "size": 1 << 20,
    "position": Position(1, 1),
    "header": HEADER,
    "slot": 0,
    "installed_versions": {"shop.noarch": "0:1-1"},
}


def _words(case: Any) -> list[str]:
    return as_text(case).split(" ")


def _pairs(case: Any) -> dict[str, str]:
    return dict(word.partition("=")[::2] for word in _words(case))


def _mount_table(case: Any) -> bytes:
    """Return the line that the kernel writes for a mount with this name."""
    name = re.sub(rb"[ \t\n\\]", lambda found: b"\\%03o" % ord(found[0]), as_bytes(case))
    return b"36 35 0:1 / /%b rw shared:1 - fuse.%b %b rw\n" % (name, name, name)


def _signed(module: Any, case: Any) -> object:
    body = base64.urlsafe_b64encode(as_bytes(case)).decode().rstrip("=")
    return module.verify_and_decode(as_text(case), dict, "k", "fuzz") or module.verify_and_decode(
        f"{body}.{module.signature(body, 'k', 'fuzz')}", dict, "k", "fuzz"
    )


def _options(module: Any, case: Any) -> list[object]:
    values = []
    for kind in module.ValueKind:
        try:
            values.append(
                module.Option(name="a", kind=kind, default=None, summary="", values=("b",)).parse(as_text(case))
            )
        except module.OptionError:
            continue
    return values


def _slot(module: Any, case: Any) -> object:
    data = as_bytes(case)
    return module.read_record((data[: HEADER.block_bytes], data[HEADER.block_bytes :]), 0, 1, HEADER)


def _history_record(module: Any, case: Any) -> object:
    module._decode_record(as_bytes(case))
    return module._decode_record(zlib.compress(as_bytes(case)))


def _backup_archive(module: Any, case: Any) -> object:
    """Decode the case as an archive, and as the manifest of one with two empty files."""
    with contextlib.suppress(module.LocalizedError):
        module.decode_archive(gzip.compress(as_bytes(case), 1))
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as archive:
        for name, data in ((module.MANIFEST, as_bytes(case)), (module.SETTINGS, b""), (module.CIB, b"")):
            info = tarfile.TarInfo(name)
            info.size = len(data)
            archive.addfile(info, io.BytesIO(data))
    return module.decode_archive(gzip.compress(stream.getvalue(), 1))


def is_refusal(result: object) -> bool:
    """Return whether a result means that the decoder rejected its input."""
    return (
        result is None
        or isinstance(result, Fault)
        or (isinstance(result, files.JournalContents) and not result.valid_bytes)
    )


# Decoders that take more than bytes or text, and parsers with unusual names. Each call gets the module and the case.
CALLS: dict[str, Callable[[Any, Any], object]] = {
    "base.checks.sandbox_init:parse_mounts": lambda module, case: module.parse_mounts(_mount_table(case)),
    "core.arbitration.disk_format:read_again": lambda module, case: module.read_again(as_bytes(case), HEADER),
    "core.arbitration.disk_format:read_record": _slot,
    "core.controller.transition:parse_int": lambda module, case: module.parse_int(as_text(case), 0),
    "base.frames:FrameReader.feed": lambda module, case: module.FrameReader(4096).feed(as_bytes(case)),
    "host.engine.adapters.serial:CobsDecoder.feed": lambda module, case: module.CobsDecoder(4096).feed(
        as_bytes(case) + b"\0"
    ),
    "model.addresses.parameters:parse_address_parameters": lambda module, case: module.parse_address_parameters(
        _pairs(case)
    ),
    "model.addresses.parameters:parse_stock_parameters": lambda module, case: module.parse_stock_parameters(
        _pairs(case)
    ),
    "model.encoding.untrusted:decode_attribute": lambda module, case: module.decode_attribute(as_text(case), dict),
    "model.encoding.untrusted:decode_bounded": lambda module, case: module.decode_bounded(
        msgspec.msgpack.Decoder(), as_bytes(case)
    ),
    "base.kernel:decode_names": lambda module, case: msgspec.msgpack.encode(
        module.decode_names(os.fsdecode(as_bytes(case)))
    ),
    "console.api.endpoint:parse_etags": lambda module, case: module.parse_etags(as_text(case)),
    "console.web.guard:parse_form": lambda module, case: module.parse_form(module.FORM_TYPE, as_bytes(case)),
    "model.state.recording:decode_recording": lambda module, case: list(module.decode_recording(as_bytes(case))[1]),
    "model.state.history:_decode_record": _history_record,
    "model.self_fencing.watchdog_driver:parse_limits": lambda module, case: module.parse_limits(
        dict.fromkeys(("identity", "min_timeout", "max_timeout", "nowayout"), as_text(case)[:SYSFS_BYTES_MAX])
    ),
    "model.storage.mounts:disk_mounts": lambda module, case: module.disk_mounts(as_text(case)),
    "model.options.option:Option.parse": _options,
    "model.posix.syntax:PatternParser.parse": lambda module, case: module.PatternParser(as_text(case)).parse(),
    "model.encoding.signed:verify_and_decode": _signed,
    "model.state.files:decode_generation": lambda module, case: module.decode_generation(1, as_bytes(case)),
    "tools.backup.archive:decode_archive": _backup_archive,
    "tools.confinement.problems:parse_denials": lambda module, case: module.parse_denials(as_text(case).splitlines()),
    "tools.shell.language.lexer:split_line": lambda module, case: module.split_line(as_text(case)),
    "tools.shell.language.lexer:logical_lines": lambda module, case: module.logical_lines(as_text(case)),
    "tools.shell.language.parse:parse": lambda module, case: module.parse(
        lexer.split_line(as_text(case)) or ["a"], CONTEXT
    ),
    "tools.shell.main:parse_command_line": lambda module, case: module.parse_command_line(_words(case)),
}

# The exceptions with which a decoder rejects its input, if its docstring does not name them.
REFUSALS: dict[str, str] = {
    "analysis.proof.runs:decode_run": "DecodeError",
    "console.web.guard:parse_form": "RequestRefused",
    "tools.command_line.cib_text:parse_cib_root": "CommandFailed",
    "host.probes.interface:_parse_route": "ProbeError",
    "model.agents:parse_metadata": "AgentError",
    "model.health_check:parse_health_check": "HealthCheckError",
    "model.cib.document:Cib.parse": "CibError",
    "model.cib.document:parse_fragment": "CibError",
    "model.addresses.parameters:parse_address_parameters": "AddressParameterError",
    "model.fencing.devices:parse_agent_capabilities": "AgentError",
    "model.files.authkey:parse_key_file": "AuthKeyError",
    "model.messages.peer_requests:decode_request": "DecodeError",
    "model.messages.peer_requests:decode_examined": "DecodeError",
    "model.messages.peer_requests:decode_answers": "DecodeError",
    "model.posix.syntax:PatternParser.parse": "PatternError",
    "model.settings:Settings.parse_bytes": "SettingsError",
    "model.dates.time:_parse_day": "ValueError",
    "model.dates.time:_parse_time": "ValueError",
    "model.dates.time:parse_moment_with_zone": "ValueError",
    "cli.init:_parse_node": "ValueError",
    "cli.init:_parse_serial": "ValueError",
    "tools.shell.language.lexer:logical_lines": "LanguageError",
    "tools.shell.language.lexer:split_line": "LanguageError",
    "tools.shell.language.parse:parse": "LanguageError",
    "tools.shell.language.parse:parse_xml": "LanguageError",
    "tools.shell.main:parse_command_line": "UsageError",
    "tools.simulate.injection:parse_operation_spec": "CommandFailed",
}

_SCHEDULER = "It reads a parsed CIB. The target `manager` runs the scheduler."
_PARSED_CIB = "It reads elements of a parsed CIB."
_ARGUMENTS = "It reads the command line of whoever runs it."
_STATEMENT = "It parses a part of a statement, and `tools.shell.language.parse:parse` calls it."
_SHELL_INPUT = (
    "It gets a statement from whoever runs the command, and passes it to the parsers of `tools.shell.language`."
)
_CIB = "It passes the bytes to a parser of `model.cib.document`."


def _each(module: str, functions: str, reason: str) -> dict[str, str]:
    return {f"{module}:{function}": reason for function in functions.split()}


# Functions that look like decoders but have no target of their own, with the reason.
EXEMPT: dict[str, str] = {
    **_each(
        "_commit", "read_commit _read_head", "It reads files of the installation, which are as trusted as its code."
    ),
    "base.checks.programs:_parse_sandbox_reply": "It reads what `sandbox_init` has written with `json.dumps`.",
    "console.pages.actions:parse_action": "It gets the fields of a form that Starlette has parsed, from a user who has logged in.",
    "core.incidents.hindsight:_read_failure": _PARSED_CIB,
    "core.scheduler.state.entries:_parse_number": _SCHEDULER,
    "host.agents.unit_cgroups:read_pids": "It gets names, and reads the numbers that the kernel lists for that cgroup.",
    "host.alerts.alert_links:Links.read": "It hands the token to `model.alerts.answers:read`.",
    "host.alerts.receiver:_parse_request_head": "It gets a request that h11 has parsed and validated.",
    **_each("host.engine.adapters.corosync", "MapHandle.read MapHandle._read_value", "It calls Corosync's library."),
    "host.services.records:KeeperRecords.read": "It opens a file that only root can write.",
    "host.sockets.connections:_parse_connection": "It unpacks a struct of fixed layout that the kernel has filled, without any name in it.",
    **_each("model.agents", "_parse_action _parse_parameter", "`parse_metadata` calls it."),
    **_each("model.alerts", "_parse_alert _parse_recipient", _PARSED_CIB),
    **_each("model.fencing.configuration", "_parse_device _parse_hosts", _PARSED_CIB),
    **_each(
        "model.files.keepalived",
        "_parse_addresses _parse_instance _parse_number _parse_seconds _parse_state _parse_statements",
        "`parse` of its module calls it.",
    ),
    "model.settings.arbiters:ArbiterReaderMixin._read_table": "`Settings.parse` calls it.",
    "model.settings.parser:SettingsReader._read_table": "`Settings.parse` calls it.",
    "model.encoding.decoding:Decoder.decode": "It is a protocol, without code.",
    "model.files.authkey:_parse_line": "`parse_key_file` of its module calls it.",
    "model.files.remote_key:_parse_line": "`parse_remote_key_file` of its module calls it.",
    "model.files.toml:read": "The parsers of the detector, the witness and the lock service call it.",
    "peer_requests.visitors.judge:Authenticator._decode_session": "It passes the cookie to `read_session`.",
    "tools.backends.offline:OfflineBackend._parse": "It hands the bytes to `Cib.parse`.",
    "tools.doctor.machine:parse_interfaces": "It gets the parsed output of `ip -json`, in a command of the administrator.",
    "tools.command_line.options:OptionTable.parse": _ARGUMENTS,
    "cli.claim:_ClaimCommand.parse_args": _ARGUMENTS,
    "analysis.replay.terminal:parse_time_ns": _ARGUMENTS,
    "analysis.whatif.changes:parse_change": _ARGUMENTS,
    "base.frames:_parse_length": "It converts a header of fixed size to a number and compares that with the limit.",
    "cli.link:_parse_link_args": _ARGUMENTS,
    "cli.set:parse_pairs": _ARGUMENTS,
    "cli.takeover:_parse_decision_and_node": _ARGUMENTS,
    **_each("cli.update", "_parse_window _parse_program", _ARGUMENTS),
    "console.api.actions:_parse_action": "It needs the API call of a user who has logged in. msgspec decodes the body.",
    "console.reading.snapshot:parse_cib": _CIB,
    **_each(
        "core.arbitration.disk_format",
        "_decode_header_copy _decode_record_copy _decode_authenticated _decode_envelope",
        "`read_header` or `read_record` calls it.",
    ),
    "core.manager.settings.files:_parse_settings_or_none": "It passes the text to the parser of the settings.",
    "store.core.table:KeyTable.read_range": "It looks up keys and decodes nothing.",
    "storage.core.interface:parse_notification": "It looks up variables that the manager has set for an agent.",
    "detector.probes:_read_includes": "It opens files. `model.files.keepalived:parse` gets their text.",
    **_each(
        "host.slowness.sockets",
        "_parse_address _parse_reply",
        "It reads the kernel's socket tables, which hold only numbers.",
    ),
    "host.slowness.tasks:_parse_call_table": "It reads constants of its module.",
    "model.alerts.answers:_decode_base64url": "`read` of its module calls it.",
    "model.cib.operations:_parse_input": _CIB,
    **_each(
        "model.options.option",
        "_parse_string _parse_boolean _parse_number _parse_score _parse_time _parse_percentage _parse_select",
        "`Option.parse` calls it.",
    ),
    **_each(
        "model.posix.syntax",
        """PatternParser._parse_alternatives PatternParser._parse_sequence PatternParser._parse_repeats PatternParser._parse_quantifier
        PatternParser._parse_atom PatternParser._parse_group PatternParser._parse_escape PatternParser._parse_bracket
        PatternParser._parse_bracket_item PatternParser._parse_bracket_char PatternParser._read_until""",
        "`PatternParser.parse` calls it.",
    ),
    "model.storage.mounts:_parse_lines": "`disk_mounts` calls it.",
    "model.settings:decode_file": "`Settings.parse_bytes` calls it.",
    "model.settings.parser:SettingsReader._parse_node_address": "`Settings.parse` calls it.",
    **_each("model.state.usage", "_parse_services _parse_triple", "`parse_usage` calls it."),
    "model.settings.changes:_parse_value": _ARGUMENTS,
    "model.state.console:_decode_secret": "It passes a secret that the cluster has stored to `decode_json`.",
    "model.dates.time:parse_rule_time": "It passes the text to `parse_moment_with_zone`.",
    "model.values:parse_digits": "`parse_integer` calls it, with digits only.",
    **_each("tools.apply.document", "_DocumentReader._parse _DocumentReader._parse_json", "`parse_document` calls it."),
    "tools.shell.configuration:StagedCib.parse_context": "It returns the context for the parser and parses nothing.",
    **_each(
        "store.etcd.messages",
        "_parse_compare _parse_delete _parse_put _parse_steps _parse_transaction parse_lease_id",
        "It gets the fields of a request that `parse_request` has decoded.",
    ),
    "tools.apply.resources:_parse_line": _SHELL_INPUT,
    "tools.backends.live:_parse_cib": _CIB,
    "tools.pacemaker_commands.cibsecret:_decode_secret": "It passes the bytes on to `model.files.saved_text:decode_text`.",
    "tools.report.recordings:_decode_events": "It passes the bytes to `decode_recording`, and the frames to their decoder.",
    "tools.confinement.problems:_decode_field": "`parse_denials` calls it.",
    "migration.old_cluster:_parse_cib": _CIB,
    "migration.small_files:decode_file": "It passes the bytes on to `model.files.saved_text:decode_text`.",
    **_each("tools.command_line.options", "_Parser._parse_long _Parser._parse_short", _ARGUMENTS),
    "tools.pacemaker_commands.crm_error:_parse_codes": _ARGUMENTS,
    "tools.pacemaker_commands.crm_ticket:parse_update": _ARGUMENTS,
    **_each("tools.pacemaker_commands.iso8601", "parse_date parse_period _parse_duration_argument", _ARGUMENTS),
    "tools.pacemaker_commands.resource_agents:parse_overrides": _ARGUMENTS,
    "tools.shell.configuration:StagedCib._parse_line": _SHELL_INPUT,
    **_each(
        "tools.shell.language.constraints",
        """parse_location parse_colocation parse_order parse_ticket _parse_resources _parse_option _parse_sets
        _parse_runs""",
        _STATEMENT,
    ),
    **_each(
        "tools.shell.language.others",
        """parse_property_set parse_rsc_defaults parse_op_defaults _parse_option_set parse_node parse_fencing_topology
        parse_tag parse_role _parse_permissions parse_acl_target parse_acl_group _parse_acl_subject parse_user
        _parse_selector parse_alert _parse_alert_sets _parse_select _parse_recipient""",
        _STATEMENT,
    ),
    **_each(
        "tools.shell.language.resources",
        """parse_primitive parse_template parse_description _parse_resource_body _parse_operations_ids parse_operation
        _parse_operation_pairs parse_group parse_clone parse_master parse_promotable _parse_clone_as
        _parse_container_body parse_bundle _parse_xml_attributes parse_id_into""",
        _STATEMENT,
    ),
    "tools.shell.language.resources:parse_monitor": _ARGUMENTS,
    **_each(
        "tools.shell.language.sets",
        "parse_attribute_set parse_pair parse_rule _parse_condition _parse_date_condition",
        _STATEMENT,
    ),
    "tools.shell.levels.configure_load:_parse_xml_line": _SHELL_INPUT,
    "tools.shell.levels.resource:_parse_move_args": _ARGUMENTS,
    **_each(
        "storage.commands.arguments",
        "parse_set_name parse_disks parse_device_path parse_volumes parse_ports parse_address parse_portals",
        _ARGUMENTS,
    ),
    **_each("tools.command_line.times", "_parse_time_of_day _parse_local_time", "`parse_time` calls it."),
}

OF_ATTRIBUTES = (
    "model.update:parse_order_result",
    "model.state.usage:parse_usage",
    "model.state.link_faults:decode_faults",
    "model.cib.health:decode_mark",
    "model.store.notes:parse_attribute",
    "model.store.won:parse_attribute",
    "core.manager.signs_of_life:decode_signs",
)

SETTINGS = """cluster = "c"
node = "n1"
[quorum]
two_node = true
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "127.0.0.1", n2 = "127.0.0.2" }
"""
CIB = '<cib epoch="1" admin_epoch="0"><configuration><nodes><node id="1" uname="n1"/></nodes></configuration><status/></cib>'
_METADATA = (
    '<resource-agent name="a"><version>1.1</version><parameters><parameter name="port" unique="1" required="1"><content type="string"'
    ' default="1"/></parameter></parameters><actions><action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>'
)
_MOMENTS = ("2024-02-29 12:30:59 +01:00", "2024-W09-4T12:30:59Z", "2024-060")
_KEYS = (authkey.AuthKey(epoch=1, secret=b"k" * authkey.SECRET_BYTES),)
_SHELL = (
    "primitive p ocf:heartbeat:Dummy params a=1 meta target-role=Started op monitor interval=10s",
    "location l p rule 100: #uname eq n1 and date lt 2030-01-01",
    "colocation c inf: ( a b ) c:Promoted",
)
_DENIALS = (
    '1700000001.5 n1 audit[8]: AVC apparmor="DENIED" operation="open" profile="quorate-console" name=2F6120620A pid=8 comm="a"',
    'type=AVC msg=audit(1700000000.2:91): avc:  denied  { read } for comm="a" name="b" scontext=u:r:quorate_engine_t:s0 tcontext=u:r:t:s0',
)
# Valid inputs, in which the fuzzer replaces a few words.
SAMPLES: dict[str, tuple[str | bytes, ...]] = {
    "arbiter_servers.lock_service.config:_parse_address": ("127.0.0.1", "::1"),
    "host.readiness.local_services:parse_sockets": (
        'tcp LISTEN 0 128 127.0.0.1:8891 0.0.0.0:* users:(("milter",pid=7,fd=3))',
        'u_str LISTEN 0 128 /run/php/fpm.sock 4711 * 0 users:(("php-fpm",pid=9,fd=8))',
    ),
    "model.state.addresses:parse_memories": ('{"format": 1, "addresses": {"192.0.2.1": {"was_served": true}}}',),
    "console.metrics.pacemaker:_parse_timestamp": ("Sat Nov 21 11:59:11 2026",),
    "console.pages.outage:_parse_action": ("crm resource cleanup db", "crm resource ban db a", "crm node online a"),
    "console.pages.outage:_parse_edited_name": ("crm configure set db.start.timeout 60s", "crm resource manage db"),
    "tools.backup.archive:decode_archive": (
        msgspec.json.encode(
            {
                "format": 1,
                "origin": {"cluster": "c", "node": "n1", "release": "0.6.0", "taken_at": "2027-01-10T03:00:00Z"},
                "members": {
                    name: {"sha256": hashlib.sha256().hexdigest(), "attributes": {"mode": 384, "modified_ns": 1}}
                    for name in ("quorate.toml", "cib.xml")
                },
            }
        ),
    ),
    "console.web.guard:parse_form": ("a=1&b=%C3%A4",),
    "diagnosis.doctor.quorum:_parse_ip": ("127.0.0.1", "::1"),
    "host.agents.plans:_parse_lsb_header": (
        "### BEGIN INIT INFO\n# Provides: a\n# Description: b\n#  c\n### END INIT INFO\n",
    ),
    "base.package_managers.dnf:_parse_dnf_transaction": ("Upgrading:\n shop  noarch  2-1  local  6.1 k\n",),
    "migration.core.sbd:parse_sbd_header": (b"SBD_SBD_\x02\xff\0\0\0\0\x02\0\0\0\0\x05",),
    "migration.core.sbd:parse_sbd_settings": ('SBD_DEVICE="/dev/a;/dev/b"\nSBD_OPTS="-1 9"\n',),
    "model.storage.drbd:parse_settings": (b'<config><resource name="data"/></config>',),
    "model.storage.drbd_links:parse_configured_links": (
        b'<config><resource name="data"><host floating="1"/><host name="b"/></resource></config>',
    ),
    "model.storage.drbd_links:parse_running_links": (b'resource "a" {\nnet {\nprotocol A;\n_name "b";\n}\n}\n',),
    "host.alerts.answering:parse_fields": ("a=1&b=%C3%A4",),
    "detector.probes:parse_addresses": ("    inet 127.0.0.1/8 scope host lo\n::1\n",),
    "host.manager.icmp_refusals:parse_ipv4_refusal": (
        b"E" + bytes(19) + b"\3\3" + bytes(6) + b"E" + bytes(8) + b"\x11" + bytes(18),
    ),
    "host.manager.icmp_refusals:parse_ipv6_refusal": (b"\1\4" + bytes(12) + b"\x11" + bytes(41),),
    "model.settings.agreed:unpack_settings": (
        pack_settings(AgreedSettings.from_settings(Settings.parse(SETTINGS, "fuzz"))),
    ),
    "model.state.history:parse_lineages_comment": ("<cib/><!-- quorate-lineages 1:0123456789abcdef:2 -->\n",),
    "model.self_fencing.watchdog_driver:parse_limits": ("1", "60"),
    "peer_requests.console:_parse_key_pair": ("a\n-----BEGIN PRIVATE KEY-----\nb\n",),
    "tools.command_line.cib_text:parse_cib_root": (CIB,),
    "core.executor.results:read_parameter_metadata": (_METADATA,),
    "core.manager.signs_of_life:decode_signs": ("key|n2|net0|127.0.0.2 engine|n3||",),
    "core.quorum.last_man:parse_voters": ("3 n1 n2 / n1 n2 n3",),
    "core.scheduler.cluster.terms:parse_role": ("Started", "Master"),
    "model.agents:parse_metadata": (_METADATA,),
    "model.health_check:parse_health_check": ("https://a:b@[::1]:8/c?d=e", "tcp:db:5432", "/bin/check 'a b'"),
    "model.cib.health:decode_mark": ('{"check":"0","state":"failing","outcome":"silent","restarted_run":3}',),
    "model.cib.document:Cib.parse": (CIB,),
    "model.cib.document:parse_fragment": (CIB,),
    "model.cib.patch_paths:_parse_steps": ("/cib/configuration/nodes/node[@id='1']",),
    "model.cib.paths:_parse_segments": ("//nodes/node[@id='1']/@uname",),
    "model.encoding.untrusted:decode_attribute": ('{"a":["b",1]}',),
    "model.addresses.parameters:parse_address_parameters": (
        "ip=192.0.2.10 nic=eth0:a cidr_netmask=24 arp_count=3",
        "ip=2001:db8::1",
    ),
    "model.addresses.parameters:parse_stock_parameters": (
        "ip=192.0.2.10 nic=eth0:a cidr_netmask=24 arp_count=3",
        "ip=2001:db8::1",
    ),
    "model.fencing.devices:parse_agent_capabilities": (_METADATA,),
    "model.files.authkey:parse_key_file": (authkey.format_key_file(_KEYS),),
    "model.files.keepalived:parse": (
        "vrrp_instance a {\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1/24\n }\n}\n",
    ),
    "model.files.remote_key:parse_remote_key_file": (remote_key.render(remote_key.RemoteKey(node="edge", keys=_KEYS)),),
    "model.storage.mounts:disk_mounts": (
        "36 35 8:1 / /mnt\\040a rw,noatime master:1 - ext4 /dev/sda1 rw,errors=remount-ro\n",
    ),
    "model.addresses.network:parse_arp": (network.arp_request(b"\x02abcde", "127.0.0.1", "127.0.0.2"),),
    "model.options.option:Option.parse": ("10", "10s", "true", "b", "50%", "-INFINITY", "PT10S"),
    "model.posix.syntax:PatternParser.parse": ("^(a|b[[:digit:]x-z]){1,3}c*$",),
    "model.rules.date_spec:parse_range": ("1-5",),
    "model.settings.agreed:AgreedSettings.parse": (
        AgreedSettings.from_settings(Settings.parse(SETTINGS, "fuzz")).text,
    ),
    "model.settings.corosync:parse_conf": ("totem {\n version: 2\n}\nnodelist {\n node {\n nodeid: 1\n }\n}\n",),
    "model.settings:Settings.parse": (SETTINGS,),
    "model.settings:Settings.parse_bytes": (SETTINGS,),
    "model.state.files:parse_journal": (
        files.journal_header(1, Position(1, 1)) + files.encode_record(1, Position(1, 2), b"a"),
    ),
    "model.state.incidents:decode_record": (incidents.encode_record(incidents.StoredRecord(boot_id="b")),),
    "model.state.failover_verdict:parse_verdict": (
        '{"checked_at":1,"stored_at":2,"state_digest":3,"services":[{"service":"web","answer":"ready","outage_ms":9}]}',
    ),
    "model.state.usage:parse_usage": ("4096/512/2 web=10/20/3 db=100/200/30",),
    "model.store.backup:decode_backup": (
        backup.encode_backup({b"/a": b"b", b"/c": b"\xff"}, node="n1", taken_at="now", revision=1),
    ),
    "model.store.notes:parse_attribute": ('{"other_node":"a","stranded_claims":["b"],"stranded_count":4}',),
    "model.store.won:parse_attribute": ("10,2,,a",),
    "model.dates.time:_parse_day": ("2024-02-29", "2024-W09-4", "2024-060"),
    "model.dates.time:_parse_time": ("12:30:59 +01:00",),
    "model.dates.time:parse_duration": ("P1Y2M3DT4H5M6S", "P2W"),
    "model.dates.time:parse_interval_ms": ("10s", "1.5 min", "PT10S"),
    "model.dates.time:parse_moment": _MOMENTS,
    "model.dates.time:parse_moment_with_zone": _MOMENTS,
    "model.update:parse_order_result": (
        '{"boot_id":"b","key":"u/1","outcome":"done","survey":{"manager":"apt","count":1}}',
    ),
    "model.values:parse_integer": ("-10",),
    "model.values:parse_score": ("-10", "+INFINITY"),
    "store.etcd.messages:parse_request": (
        '{"key":"L2E=","compare":[{"key":"L2E=","target":"MOD","mod_revision":"1"}],"success":[]}',
    ),
    "tools.apply.document:parse_document": (SETTINGS.replace('node = "n1"\n', ""),),
    "tools.confinement.problems:parse_denials": _DENIALS,
    "tools.server:parse_call": ("2\0crm\0status\x001\0A=b\0/\x0000 22",),
    "cli.init:_parse_serial": ("n1=/dev/ttyS0,n2=/dev/ttyS1",),
    "tools.shell.language.lexer:split_line": _SHELL,
    "tools.shell.language.parse:parse": _SHELL,
    "tools.shell.language.parse:parse_xml": ('<primitive id="p" class="ocf" type="Dummy"/>',),
    "tools.simulate.injection:parse_operation_spec": ("web_monitor_10000@n1=7",),
    "tools.command_line.times:parse_time": ("2024-02-29 12:30:59", "10 minutes ago", "12:30", "last monday at 18:00"),
}
