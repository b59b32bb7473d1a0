#!/bin/sh
# lowest.sh PYTHON DIRECTORY: an environment with the lowest versions that pyproject.toml allows, and the test tools of the lock file.
# PYTHON is that of the usual environment; its uv finds the versions.
set -e
python=$1 directory=$2
"$python" -Im venv --clear --without-pip "$directory"
tools=$(mktemp)
trap 'rm -f "$tools"' EXIT
# What the tests need beside quorate: the one lock file without the other.
grep -vxFf requirements.lock requirements-dev.lock | grep -v '^uv==' >"$tools"
uv() { "$python" -Im uv pip install -q --python "$directory/bin/python" --only-binary :all: "$@"; }
uv --resolution lowest-direct -r pyproject.toml
uv --no-deps -r "$tools"
uv --no-deps --no-build-isolation --no-binary quorate -e .
