#!/bin/sh
# pacemaker3.sh [DIRECTORY]: unpack Pacemaker 3 of Debian 13 into build/pacemaker3, and write a crm_mon, crm_ticket and
# crm_simulate there that run it with its own libraries. The packages come from this machine's Debian mirror. Nothing is
# installed, and root is not needed.
set -eu
work=$(realpath -m "${1:-$(dirname "$0")/../../build/pacemaker3}")
mkdir -p "$work"
exec 9<"$work" && flock 9 # Several first runs may start together.

write_commands() {
    loader=$(cd "$work" && echo root/usr/lib/*-linux-gnu*/ld*.so.?)
    for command in crm_mon crm_ticket crm_simulate; do # The last one shows that all is there.
        [ ! -x "$work/$command" ] || continue
        cat >"$work/$command.new" <<END
#!/bin/sh
here=\${0%/*}
export PCMK_schema_directory="\$here/root/usr/share/pacemaker"
exec "\$here/$loader" --library-path "\$here/${loader%/*}" "\$here/root/usr/sbin/$command" "\$@"
END
        chmod 755 "$work/$command.new"
        "$work/$command.new" --version >/dev/null
        mv "$work/$command.new" "$work/$command"
    done
}

[ ! -x "$work/crm_simulate" ] || { write_commands; exit 0; }
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
[ -n "$mirror" ] || { echo "Pacemaker 3 comes from Debian, but apt-get knows no Debian mirror here." >&2; exit 1; }

apt_trixie() { # apt-get for a Debian 13 on which nothing is installed
    apt-get -qq -o Acquire::Languages=none -o Dir::Etc::SourceList="$work/apt/sources.list" -o Dir::Etc::SourceParts=- \
        -o Dir::State="$work/apt" -o Dir::State::status="$work/apt/status" -o Dir::Cache="$work/apt" "$@"
}

mkdir -p "$work/apt/lists/partial" "$work/apt/archives/partial" "$work/root"
: >"$work/apt/status"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$work/apt/sources.list"
apt_trixie update
apt_trixie install --yes --download-only --no-install-recommends pacemaker-cli-utils
for package in "$work"/apt/archives/*.deb; do dpkg-deb -x "$package" "$work/root"; done
rm -r "$work/apt"
write_commands
