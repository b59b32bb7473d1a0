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
    "slow-query": "`{program}` did not finish within {seconds:g} s",
    "unread": "{path} could not be read: {why}",
    "unanswered": "it has not reported on {names:several}; if it has an earlier release, upgrade it",
    "old-sender": "the contents of files were not compared: ask on a node that has been upgraded",
    "too-many-units": "{name} starts more than {most} units, so they were not compared",
    "bad-unit": "systemd cannot load the unit {name} ({value}): see `systemctl status {name}`",
    "no-needed-unit": "{by} requires the unit {name}, which is missing or masked",
    "missing-part": "the unit {name} does not start {part}, as it does on {reference}",
    "extra-unit-file": "{path} changes the unit {name}, and {reference} has no such file",
    "forbidden-path": "{by} does not start while {name} exists",
    "only-standby": "{path} exists ({by} names it), and {reference} has no such file",
    "extra-file": "the service reads {path}, and {reference} has no such file",
    "other-files": "{path} differs from the copy on {reference} in {count} {count:file|files}: {paths:row}",
    "other-link": "{path} leads to {value}, and to {other} on {reference}",
    "wrong-key": "the key in {path} does not belong to the certificate in {certificate}",
    "unwritable": "the user {value} cannot write {name}",
    "stale-map": "{name} lacks entries of {by}: run `postmap` or `postalias` on that file",
    "no-listener": "nothing listens on the local socket {name}{by}; on {reference}, the service uses {program} there",
    "no-resolver": "the local name server in {path} does not run",
    "not-mounted": "nothing is mounted on {path}, and {reference} has a file system there that the cluster does not move",
    "no-login": "there is no account for {names:several}, who can log in on {reference}",
    "login-locked": "the password of {names:several} is locked or not set, unlike on {reference}",
    "login-expired": "the account or password of {names:several} has expired, unlike on {reference}: see `chage -l`",
    "unlisted-shell": "/etc/shells lacks the shell of {names:several}, so PAM refuses a login that works on {reference}",
    "other-home": "the home directory of {names:several} is missing, or gives its user other rights than on {reference}",
    "other-password": "the password of {names:several} is not the same as on {reference}",
    "older-password": (
        "the password of {names:several} was changed later on {reference} than here: copy its hash with `chpasswd -e`"
    ),
    "other-salt": (
        "the password of {names:several} may differ from that on {reference}, because hashes with different salts cannot "
        "be compared: copy the hash with `chpasswd -e`"
    ),
    "too-many-logins": "more than {most} accounts can log in, and the others were not compared",
    "firewall-drops": "the firewall drops all that no rule accepts, unlike that of {reference}: see `nft list ruleset`",
    "firewall-opens": (
        "the firewall drops all that no rule accepts, unlike that of {reference}: check that the service's TCP and UDP "
        "ports are among {rules:row}"
    ),
    "stale-copy": "{value} differs from {by} in its entry for {name}, and a start does not renew it: copy {by} there",
    "older-map": "{name} is older than {by}: run `postmap` or `postalias` on that file",
    "left-journal": "{path} has the journal {name}, and has none on {reference}: the service may apply old changes, or refuse the file",
    "read-only": "{path} is on a read-only file system, but not on {reference}: look for disk errors, and mount it for writing",
    "lost-write": "the user {user} cannot write {path}, but can on {reference}: compare its owner and mode",
    "other-hashes": (
        "{path} differs from the copy on {reference} only in salted hashes{where}, so the passwords may or may not be "
        "the same: copy the file to be sure"
    ),
    "coverage-without-data": "{parts:listed}, but not the local data of {names:listed} in {paths:listed}",
    "coverage-of-helpers": "{what}; the configuration of {names:listed} was not compared beyond a main file in /etc",
    "coverage-in-part": "{what}; only a part of {paths:listed} was searched for paths that a service reads or writes",
    "push-files": "to keep a service's files equal, name them in its meta attribute `files`, and run `quorate service push NAME`",
    "coverage": "{parts:listed}",
    "no-coverage": "nothing",
    "settings": "the machines' settings",
    "count-units": "{count} {count:unit|units}",
    "count-files": "{count} {count:file|files}",
    "count-directories": "{count} {count:directory tree|directory trees}",
    "count-certificates": "{count} {count:certificate or key|certificates and keys}",
    "count-packages": "{count} {count:package|packages}",
    "count-accounts": "{count} {count:account|accounts}",
    "count-ports": "{count} {count:port|ports}",
    "count-disks": "{count} {count:disk|disks}",
    "count-tests": "{count} {count:test|tests}",
}
