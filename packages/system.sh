#!/bin/sh
# system.sh build [deb] [rpm]: build packages that use the distribution's Python libraries, in dist/system.
# Without a format, it builds each one whose tools are installed.
# system.sh lint: check them with lintian and rpmlint. Any error that no override explains fails the check.
set -e
cd "$(dirname "$0")/.."
action=$1
shift

if [ "$action" = build ]; then
    if [ $# = 0 ]; then
        ! command -v dpkg-buildpackage >/dev/null || set -- deb
        ! command -v rpmbuild >/dev/null || set -- "$@" rpm
    fi
    [ $# -gt 0 ] || { echo "Install dpkg-dev and debhelper, or rpm-build" >&2; exit 1; }
    export PYTHONPATH=src:.
    /usr/bin/python3 -BPc 'import hatchling, packages.content' ||
        { echo "Install the distribution's Python libraries first: docs/dev/packaging.md lists them" >&2; exit 1; }
    for format in "$@"; do
        case $format in
        deb) /usr/bin/python3 -Bm packages.debian.source ;;
        rpm) /usr/bin/python3 -Bm packages.rpm.build --system-libraries ;;
        *) echo "$format: the formats are deb and rpm" >&2; exit 1 ;;
        esac
    done
    exit
fi

status=
if ls dist/system/*.changes >/dev/null 2>&1; then
    status=0
    suppressed=
    # This is no override in the packages, because a packager who names a wrong address must see the error.
    if grep -qs '^Maintainer: .*<quorate@localhost>' dist/system/*.changes; then
        echo "note: the packages were built without DEBEMAIL, so lintian's errors about the address are left out" >&2
        suppressed=--suppress-tags=bogus-mail-host,bogus-mail-host-in-debian-changelog
    fi
    lintian --fail-on error $suppressed dist/system/*.changes || status=1
fi
if ls dist/system/*.rpm >/dev/null 2>&1; then
    status=${status:-0}
    rpmlint --rpmlintrc packages/rpm/quorate.rpmlintrc dist/system/*.rpm || status=1
fi
[ -n "$status" ] || { echo "There are no packages in dist/system: run \`sh packages/system.sh build\`" >&2; exit 1; }
exit $status
