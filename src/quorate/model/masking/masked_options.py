"""Finds the passwords that well-known programs take in short options, for `quorate.model.masking.masks`.

A short option means something else in each program: `mysqladmin -pX` has a password, and `mkdir -p X` has none.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.text.patterns import lazy_pattern

_GAP = r"""(?:["']?[ \t]++|=)?+"""
_USER = r"""(?P<inner>["']?)[^\s:%/"']{0,128}+"""
# For each family of programs, what stands directly before a password.
_PREFIXES = {
    r"mysql\w{0,12}|mariadb(?:-\w{1,12})?|mariabackup|xtrabackup": r"-p",  # After "-p ", a database follows.
    r"(?:redis|valkey|keydb)-(?:cli|benchmark)": rf"-a{_GAP}",
    r"ipmitool": rf"-[Pky]{_GAP}",
    r"sqlcmd|isql|tsql|mosquitto_[ps]ub|check_ldaps?": rf"-P{_GAP}",
    r"sshpass|mongo(?:sh|dump|stat)?|cqlsh|hdbsql|maxctrl|rabbitmqadmin|ipmipower|fence_\w{1,32}"
    r"|check_(?:mysql|mysql_query|pgsql)": rf"-p{_GAP}",
    r"ldap(?:search|whoami|modify|add|delete|compare)": rf"-w{_GAP}",
    r"snmp(?:get|getnext|set|walk|bulkwalk|trap|status)": rf"-[cAX]{_GAP}",
    r"curl|etcdctl": rf"(?:--(?:proxy-)?user|-[fsSkLvIi]{{0,8}}[uU]){_GAP}{_USER}:",
    r"check_(?:http|curl)": rf"-[ab]{_GAP}{_USER}:",
    r"smbclient|rpcclient": rf"(?:--user|-U){_GAP}{_USER}%",
    r"sqlplus|rman|dgmgrl": r"\w{1,128}+/",
}
# A resource, a container or a data directory often has the name of its program.
_PROGRAM = lazy_pattern(
    r"(?<![\w.:-])(?<! -r )(?<!--resource[ =])(?<!name[ =])(?<!/lib/)(?<!/run/)(?<!/log/)(?<!/etc/)(?:"
    + "|".join(f"({names})" for names in _PREFIXES)
    + r""")(?=["']?[ \t])"""
)
# Each pattern matches an option with a password, a quoted argument to pass over, or the end of the command.
_ARGUMENTS = tuple(
    lazy_pattern(
        rf"""(?P<option>[ \t](?P<outer>["']?){prefix})(?=\S)|[ \t](?:"[^"\n]*+"|'[^'\n]*+')|\\\n"""
        r"|(?P<end>\n|;\s|&&|\s\|)"
    )
    for prefix in _PREFIXES.values()
)


def find_option_passwords(text: str) -> Iterator[tuple[int, str]]:
    """Yield where each password begins, and the quotation mark that is open there, if any. The order is arbitrary."""
    scanned_up_to = [0] * len(_ARGUMENTS)  # No part is scanned twice for one family, so the time is linear.
    for program in _PROGRAM.finditer(text):
        family = (program.lastindex or 1) - 1
        if program.end() < scanned_up_to[family]:
            continue
        scanned_up_to[family] = len(text)
        for match in _ARGUMENTS[family].finditer(text, program.end()):
            if match["option"]:
                yield match.end(), match.groupdict().get("inner") or match["outer"]
            if match["end"] or (match["option"] and program[0] == "sshpass"):  # The next -p is the port of ssh.
                scanned_up_to[family] = match.end()
                break
