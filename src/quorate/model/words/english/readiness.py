"""Findings of `quorate drill --check` about addresses and data. The placeholders are those of `drill`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "foreign-address": (
        "{by} makes the service listen on {address}, which belongs to {owner}: use a virtual IP, or this node's address"
    ),
    "absent-address": "{by} makes the service listen on {address}, which is neither on this node nor a virtual IP",
    "no-fence-agent": "This node could not fence with the device, because its agent {agent} is not installed",
    "fence-agent-fails": "This node may be unable to fence with the device, because its agent {agent} fails: {cause}",
    "no-device-file": "This node could not fence with the device, because {path} ({parameter}) {cause}",
    "no-device-secret": "This node could not fence with {device}, because it lacks the secret value of {parameter}",
    "no-alert-agent": "This node could not send the alert, because {path} {cause}",
    "file-missing": "does not exist",  # This and the next two are the {cause} of a file.
    "file-is-directory": "is a directory",
    "file-not-executable": "is not executable",
    "supply-it": "Install or copy what is missing on this node",
    "name-needs-dns": "A failover fails while no name server resolves {host}",
    "name-server-on-node": "A failover needs the name {host}, but the name server {server} can fail with the lost node",
    "add-to-hosts": "Add the name to /etc/hosts on every node, or use the IP address",
    "cannot-start": "{node} could not start {names:several}: {lack}",
    "may-fail": "{names:several} may fail on {node}: {lack}",
    "unread-directory": "{path} is unreadable or has too many directories, so it is not known whether it has files",
    "inactive-device": "{device} was not checked: it appears only when the cluster activates it on this node",
    "stuck-program": "{name} was not checked, because an earlier `{program}` is still stuck; a disk may hang",
    "unread-volume-group": "`vgs` has failed, so it is not known whether LVM finds the volume group {name}",
    "mounted-at-boot": "/etc/fstab on {node} mounts {name} at boot, outside the cluster, so two nodes may mount it at once",
    "use-noauto": "On {node}, remove the entry from /etc/fstab, or add `noauto` to its options",
    "socket-listens": "{unit} listens on port {port} of {node}, so a client can start the service outside the cluster",
    "empty-directory": "{path} has no files, but it has on {reference}: copy them, or put them on shared storage",
}
