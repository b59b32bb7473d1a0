#!/bin/sh
# bundle_image.sh PACKAGE ARCHIVE: build a container root file system for the bundle tests.
# It has Debian, quorate's package and the stock agents, from this machine's package sources. No container registry is
# used. `podman import ARCHIVE NAME` turns it into an image.
set -e
sh "$(dirname "$0")/packages.sh" podman
. /etc/os-release
mmdebstrap --variant=essential --include=python3,resource-agents,pacemaker-resource-agents,procps --include="$(realpath "$1")" \
    --hook-dir=/usr/share/mmdebstrap/hooks/file-mirror-automount --dpkgopt='path-exclude=/usr/share/doc/*' \
    "$VERSION_CODENAME" "$2" $(ls /etc/apt/sources.list /etc/apt/sources.list.d/* 2>/dev/null)
