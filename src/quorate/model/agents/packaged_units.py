"""Names the distributions' units that do the same as a resource with an OCF agent.

A unit counts only if it would use the same data or configuration file. Otherwise it may be an instance of its own.

Source: the agents' metadata; the units of Debian, RHEL and SUSE; systemd.unit(5), "String Escaping".
"""

from __future__ import annotations

import posixpath
import re
import string
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import unquote

DLM_UNIT = "dlm.service"
_FIXED_UNITS: Mapping[str, tuple[str, ...]] = {
    "controld": (DLM_UNIT,),
    "lvmlockd": ("lvmlockd.service", "lvmlocks.service"),
    "nfsserver": ("nfs-server.service",),
    "rabbitmq-cluster": ("rabbitmq-server.service",),
}


class _Package(NamedTuple):
    """The units of a daemon, and the parameters that tell whether an agent runs the same instance."""

    units: tuple[str, ...]
    path_parameter: str
    paths: tuple[str, ...]  # The values that the units use. Without a value, the agent uses the same one.
    program_parameter: str = ""  # Without a path, a program that is not the distribution's has its own default.
    options_parameter: str = ""  # The daemon's options may name another configuration.
    root_parameter: str = ""
    needs_path: bool = False  # The agent has no default, or one that is not every distribution's.


_MYSQL = _Package(("mariadb.service", "mysql.service", "mysqld.service"), "datadir", ("/var/lib/mysql",))
_PACKAGES: Mapping[str, _Package] = {
    "apache": _Package(
        ("apache2.service", "httpd.service"),
        "configfile",
        ("/etc/apache2/apache2.conf", "/etc/apache2/httpd.conf", "/etc/httpd/conf/httpd.conf"),
    ),
    "asterisk": _Package(("asterisk.service",), "config", ("/etc/asterisk/asterisk.conf",), "binary"),
    "dhcpd": _Package(
        ("isc-dhcp-server.service", "dhcpd.service"),
        "config",
        ("/etc/dhcp/dhcpd.conf", "/etc/dhcpd.conf"),
        needs_path=True,
    ),
    "dovecot": _Package(("dovecot.service",), "config_file", ("/etc/dovecot/dovecot.conf",), "binary", "parameters"),
    "named": _Package(
        ("named.service",),
        "named_config",
        ("/etc/bind/named.conf", "/etc/named.conf"),
        "named",
        "named_options",
        "named_rootdir",
    ),
    "nginx": _Package(("nginx.service",), "configfile", ("/etc/nginx/nginx.conf",), "httpd"),
    "postfix": _Package(
        ("postfix.service", "postfix@-.service"), "config_dir", ("/etc/postfix",), "binary", "parameters"
    ),
    "proftpd": _Package(
        ("proftpd.service",), "conffile", ("/etc/proftpd/proftpd.conf", "/etc/proftpd.conf"), needs_path=True
    ),
    "redis": _Package(
        ("redis-server.service", "redis.service"), "config", ("/etc/redis/redis.conf", "/etc/redis.conf")
    ),
    "slapd": _Package(
        ("slapd.service",),
        "config",
        ("/etc/ldap/slapd.d", "/etc/ldap/slapd.conf", "/etc/openldap/slapd.d", "/etc/openldap/slapd.conf"),
    ),
    "Squid": _Package(("squid.service",), "squid_conf", ("/etc/squid/squid.conf",), "squid_exe"),
    "varnish": _Package(("varnish.service",), "config", ("/etc/varnish/default.vcl",), needs_path=True),
    "vsftpd": _Package(
        ("vsftpd.service",), "conffile", ("/etc/vsftpd.conf", "/etc/vsftpd/vsftpd.conf"), needs_path=True
    ),
    **dict.fromkeys(("mysql", "mariadb", "galera"), _MYSQL),
}
_PROGRAM_DIRECTORIES = ("", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
_FILE_OPTIONS = ("-c", "-t")  # a configuration, or BIND's root directory
_POSTGRESQL_AGENTS = ("pgsql", "pgsqlms")
AGENTS = frozenset({*_FIXED_UNITS, *_PACKAGES, *_POSTGRESQL_AGENTS, "Filesystem", "tomcat"})
_UNESCAPED = frozenset((string.ascii_letters + string.digits + ":_./").encode())


def list_packaged_units(agent_type: str, parameters: Mapping[str, str]) -> tuple[str, ...]:
    """Return the units that must not run without the resource. A machine may have any or none of them."""
    if agent_type == "Filesystem":
        return list_mount_units(parameters.get("directory", ""))
    if agent_type in _POSTGRESQL_AGENTS:
        return _list_postgresql_units(parameters.get("pgdata") or "/var/lib/pgsql/data")
    if agent_type == "tomcat":
        return _list_tomcat_units(parameters.get("catalina_base") or parameters.get("catalina_home", ""))
    if (package := _PACKAGES.get(agent_type)) is not None:
        return package.units if _is_packaged_instance(package, parameters) else ()
    return _FIXED_UNITS.get(agent_type, ())


def _is_packaged_instance(package: _Package, parameters: Mapping[str, str]) -> bool:
    options = parameters.get(package.options_parameter, "").split()
    if parameters.get(package.root_parameter) or any(option.startswith(_FILE_OPTIONS) for option in options):
        return False
    if path := parameters.get(package.path_parameter):
        return posixpath.normpath(path) in package.paths
    program = parameters.get(package.program_parameter, "")
    return not package.needs_path and posixpath.dirname(program) in _PROGRAM_DIRECTORIES


def _list_tomcat_units(directory: str) -> tuple[str, ...]:
    """Debian's instance is in /var/lib/tomcat10, for example, and that of RHEL and SUSE in /usr/share/tomcat."""
    match = re.fullmatch(r"/var/lib/(tomcat[0-9]{0,2})|/usr/share/(tomcat)", posixpath.normpath(directory))
    return (f"{match[1] or match[2]}.service",) if match else ()


def list_mount_units(directory: str) -> tuple[str, ...]:
    """Return the units that systemd makes of an entry in /etc/fstab."""
    if not directory.startswith("/") or not (path := posixpath.normpath(directory).strip("/")):
        return ()
    name = "".join(chr(byte) if byte in _UNESCAPED else f"\\x{byte:02x}" for byte in path.encode()).replace("/", "-")
    name = f"\\x2e{name[1:]}" if name.startswith(".") else name
    return f"{name}.mount", f"{name}.automount"


def mount_unit_directory(unit: str) -> str:
    """Return the mount point of a mount unit, or "" for any other name. Source: systemd.unit(5), "String Escaping"."""
    if not unit.endswith(".mount") or unit == "-.mount":
        return ""
    name = unit.removesuffix(".mount").replace("-", "/").replace("%", "%25").replace("\\x", "%")
    return f"/{unquote(name)}"


def _list_postgresql_units(directory: str) -> tuple[str, ...]:
    match posixpath.normpath(directory).split("/")[1:]:
        case ["var", "lib", "postgresql", version, name] | ["etc", "postgresql", version, name]:
            return (f"postgresql@{version}-{name}.service",)
        case ["var", "lib", "pgsql", "data"]:
            return ("postgresql.service",)
        case ["var", "lib", "pgsql", version, "data"]:
            return (f"postgresql-{version}.service",)
        case _:
            return ()
