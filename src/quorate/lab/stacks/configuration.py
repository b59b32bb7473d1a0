"""The cluster configurations for the demonstration, the cluster tests and the benchmarks, as CIB XML. They do not
depend on which cluster software is under test.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from xml.sax.saxutils import quoteattr

import msgspec

VIRTUAL_IP = "10.77.0.100"  # The virtual IP (floating IP) of the service.

NGINX_CONF = """\
user www-data;
worker_processes 1;
pid /run/nginx.pid;
error_log /var/log/nginx/error.log;
events { worker_connections 512; }
http {
    access_log off;
    server {
        listen 80;
        location / { default_type text/plain; return 200 "{node}\\n"; }
    }
}
"""


def web_server_files() -> dict[str, tuple[str, int]]:
    """Return the files of an nginx server that answers with the name of its node."""
    return {"/etc/nginx/nginx.conf": (NGINX_CONF, 0o644)}


def python_server_files() -> dict[str, tuple[str, int]]:
    return {"/var/lib/web/index.html": ("{node}\n", 0o644)}


def nvpairs(owner: str, values: Mapping[str, str]) -> str:
    return "".join(
        f"<nvpair id={quoteattr(f'{owner}-{n}')} name={quoteattr(n)} value={quoteattr(v)}/>" for n, v in values.items()
    )


def primitive(
    id: str,
    agent: str,
    params: Mapping[str, str] | None = None,
    operations: Sequence[tuple[str, str, str]] = (),
    *,
    is_harmless: bool = False,
) -> str:
    """Return the XML of a primitive. `agent` is class:provider:type or class:type. Each operation is (name, interval,
    timeout).
    """
    parts = agent.split(":")
    provider = f' provider="{parts[1]}"' if len(parts) == 3 else ""
    body = ""
    if params:
        body += f'<instance_attributes id="{id}-params">{nvpairs(f"{id}-params", params)}</instance_attributes>'
    if is_harmless:
        body += _harmless_meta(id)
    if operations:
        body += "<operations>"
        for name, interval, timeout in operations:
            body += f'<op id="{id}-{name}-{interval}" name="{name}" interval="{interval}" timeout="{timeout}"/>'
        body += "</operations>"
    return f'<primitive id="{id}" class="{parts[0]}"{provider} type="{parts[-1]}">{body}</primitive>'


def _harmless_meta(owner: str) -> str:
    return f'<meta_attributes id="{owner}-meta">{nvpairs(f"{owner}-meta", {"overlap": "harmless"})}</meta_attributes>'


class Configuration(msgspec.Struct, frozen=True, kw_only=True):
    """The contents of a CIB's <configuration>, without the nodes. `sections()` returns the XML of each section."""

    properties: dict[str, str]
    resources: tuple[str, ...] = ()
    constraints: tuple[str, ...] = ()
    defaults: dict[str, str] = msgspec.field(default_factory=dict)

    def sections(self) -> dict[str, str]:
        return {
            "crm_config": f'<crm_config><cluster_property_set id="cib-bootstrap-options">'
            f"{nvpairs('cib-bootstrap-options', self.properties)}</cluster_property_set></crm_config>",
            "rsc_defaults": f'<rsc_defaults><meta_attributes id="rsc-options">{nvpairs("rsc-options", self.defaults)}'
            "</meta_attributes></rsc_defaults>",
            "resources": f"<resources>{''.join(self.resources)}</resources>",
            "constraints": f"<constraints>{''.join(self.constraints)}</constraints>",
        }


def fence_device_primitive(nodes: Sequence[str]) -> str:
    """Return the primitive of the lab's fence device."""
    return primitive(
        "power", "stonith:fence_laboratory", {"pcmk_host_list": " ".join(nodes)}, [("monitor", "60s", "20s")]
    )


def initial_configuration_xml(nodes: Sequence[str]) -> str:
    """Return what docs/start/tutorial.md configures before the first service.

    Without a fence device no service would start, and without stickiness a service would fail back to a node that
    returns.
    """
    defaults = nvpairs("rsc-options", {"resource-stickiness": "100"})
    return (
        f"<configuration><resources>{fence_device_primitive(nodes)}</resources>"
        f'<rsc_defaults><meta_attributes id="rsc-options">{defaults}</meta_attributes></rsc_defaults></configuration>'
    )


def virtual_ip_primitive() -> str:
    """Return the primitive of the virtual IP."""
    return primitive(
        "address", "ocf:heartbeat:IPaddr2", {"ip": VIRTUAL_IP, "cidr_netmask": "24"}, [("monitor", "10s", "20s")]
    )


def harmless_address_primitive(id: str, ip: str) -> str:
    """Return the primitive of a virtual IP that fails over without fencing."""
    params = {"ip": ip, "cidr_netmask": "64" if ":" in ip else "24"}
    return primitive(id, "ocf:quorate:address", params, [("monitor", "10s", "20s")], is_harmless=True)


def nginx_primitive() -> str:
    """Return the primitive of the nginx web server."""
    return primitive(
        "server",
        "ocf:heartbeat:nginx",
        {"configfile": "/etc/nginx/nginx.conf", "httpd": "/usr/sbin/nginx"},
        [("monitor", "10s", "30s"), ("start", "0s", "40s"), ("stop", "0s", "60s")],
    )


def python_server_primitive() -> str:
    """Return the primitive of a web server that needs only Python and the resource agents."""
    options = "-m http.server 80 --directory /var/lib/web"
    params = {
        "binfile": "/usr/bin/python3",
        "cmdline_options": options,
        "errlogfile": "/dev/null",
        "logfile": "/dev/null",
    }
    return primitive("server", "ocf:heartbeat:anything", params, [("monitor", "10s", "30s"), ("start", "0s", "40s")])


def cluster_properties(nodes: Sequence[str]) -> dict[str, str]:
    """Return the cluster properties for a cluster of these nodes."""
    return {
        "stonith-enabled": "true",
        "stonith-action": "off",
        "no-quorum-policy": "stop" if len(nodes) > 2 else "ignore",
    }


def web_group_configuration(nodes: Sequence[str], web_server: str | None = None) -> Configuration:
    """Return a group of a virtual IP and a web server, with power fencing. `web_server` is a primitive to use instead
    of nginx.
    """
    return Configuration(
        properties=cluster_properties(nodes),
        resources=(
            fence_device_primitive(nodes),
            f'<group id="web">{virtual_ip_primitive()}{web_server or nginx_primitive()}</group>',
        ),
        defaults={"resource-stickiness": "200"},
    )


def cloned_server_configuration(nodes: Sequence[str]) -> Configuration:
    """Return a web server cloned to every node, and a virtual IP that is colocated with it."""
    return Configuration(
        properties=cluster_properties(nodes),
        resources=(
            fence_device_primitive(nodes),
            f'<clone id="servers">{nginx_primitive()}</clone>',
            virtual_ip_primitive(),
        ),
        constraints=(
            '<rsc_colocation id="address-with-server" rsc="address" with-rsc="servers" score="INFINITY"/>',
            '<rsc_order id="server-first" first="servers" then="address" kind="Mandatory"/>',
        ),
        defaults={"resource-stickiness": "200"},
    )


def harmless_pair_configuration() -> Configuration:
    """Return a cloned web server and a virtual IP, both harmless, without a fence device or any cluster property."""
    return Configuration(
        properties={},
        resources=(
            f'<clone id="servers">{_harmless_meta("servers")}{nginx_primitive()}</clone>',
            harmless_address_primitive("address", VIRTUAL_IP),
        ),
        constraints=('<rsc_colocation id="address-with-server" rsc="address" with-rsc="servers" score="INFINITY"/>',),
    )


def dummy_configuration(nodes: Sequence[str], count: int, interval: str = "10s") -> Configuration:
    """Return a configuration with `count` Dummy resources and power fencing."""
    resources = [
        primitive(f"d{n}", "ocf:heartbeat:Dummy", None, [("monitor", interval, "20s")]) for n in range(1, count + 1)
    ]
    return Configuration(
        properties=cluster_properties(nodes),
        resources=(fence_device_primitive(nodes), *resources),
        defaults={"resource-stickiness": "1"},
    )


# The ids of the resources in the group that `web_group_configuration` defines. Used by the manual-move benchmarks and
# by some tests.
WEB_RESOURCES = ("address", "server")
