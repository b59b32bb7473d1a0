#!/bin/sh
# lowest.sh PYTHON DIRECTORY: create an environment with the oldest Python that is installed, the lowest versions that
# pyproject.toml allows, and the locked test tools. PYTHON is the interpreter of the usual environment, whose uv resolves the versions.
set -e
python=$1 directory=$2
"$(sh tests/machines/python.sh --oldest)" -Im venv --clear --without-pip "$directory"
tools=$(mktemp)
trap 'rm -f "$tools"' EXIT
# The test tools are the packages of requirements-dev.lock that are not in requirements.lock.
grep -vxFf requirements.lock requirements-dev.lock | grep -v '^uv==' >"$tools"
uv() { "$python" -Im uv pip install -q --python "$directory/bin/python" --only-binary :all: "$@"; }
uv --resolution lowest-direct -r pyproject.toml
uv --no-deps -r "$tools"
uv --no-deps --no-build-isolation --no-binary quorate -e .
