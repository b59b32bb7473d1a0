#!/bin/sh
# arm64.sh PYTHON ARGUMENT...: run pytest with Debian's Python for arm64 under qemu-user. PYTHON is the interpreter of the
# usual environment, whose uv fetches the locked wheels.
#
# Everything is unpacked into build/arm64, and nothing is installed or registered with binfmt_misc. qemu-user translates
# system calls, so this tests encodings and stored data, and not the kernel's interfaces.
set -eu
python=$1
shift
work=$PWD/build/arm64
root=$work/root

apt_arm64() { # apt-get for an arm64 machine on which nothing is installed
    apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Acquire::Languages=none \
        -o Dir::State="$work/apt" -o Dir::State::status="$work/apt/status" -o Dir::Cache="$work/apt" "$@"
}

if ! cmp -s requirements-dev.lock "$work/requirements-dev.lock"; then
    rm -rf "$work"
    mkdir -p "$work/apt/lists/partial" "$work/apt/archives/partial" "$root"
    : >"$work/apt/status"
    apt_arm64 update
    apt_arm64 install --yes --download-only --no-install-recommends python3 libstdc++6
    for package in "$work"/apt/archives/*.deb; do dpkg-deb -x "$package" "$root"; done
    (cd "$work/apt" && apt-get -qq download qemu-user-static)
    dpkg-deb --fsys-tarfile "$work"/apt/qemu-user-static_*.deb | tar -x -C "$work" ./usr/bin/qemu-aarch64-static
    version=$(readlink "$root/usr/bin/python3")
    "$python" -Im uv pip install -q --python "$python" --python-version "${version#python}" --only-binary :all: \
        --python-platform aarch64-manylinux_2_28 --link-mode copy --target "$root/usr/lib/python3/dist-packages" \
        -c requirements-dev.lock -r requirements.lock pytest pytest-timeout pytest-xdist hypothesis
    echo "$PWD/src" >"$root/usr/lib/python3/dist-packages/quorate.pth"
    # Python takes this script for its executable, so that a test can start another Python.
    printf '#!/bin/sh\nexec "%s" -cpu cortex-a72 -L "%s" -0 "$0" "%s" "$@"\n' \
        "$work/usr/bin/qemu-aarch64-static" "$root" "$root/usr/bin/python3" >"$root/usr/bin/emulated-python"
    chmod 755 "$root/usr/bin/emulated-python"
    # Bytecode is the same on all architectures, and the emulator would take minutes to compile it.
    "$python" -Im compileall -q "$root/usr/lib/$version" "$root/usr/lib/python3/dist-packages" src/quorate
    rm -rf "$work/apt"
    cp requirements-dev.lock "$work"
fi
"$root/usr/bin/emulated-python" -Ic 'import platform; print("Python", platform.python_version(), "on", platform.machine())'
exec "$root/usr/bin/emulated-python" -Im pytest -p no:cacheprovider "$@"
