#!/bin/sh
# Write requirements.lock and requirements-dev.lock with the newest versions that pyproject.toml allows.
# It uses the oldest supported Python, which needs packages that later ones do not.
set -e
cd "$(dirname "$0")/../.."
python=$(sh tests/machines/python.sh --oldest)
place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT
"$python" -EP -m venv "$place/venv"
"$place/venv/bin/pip" install --quiet --disable-pip-version-check .
{ sed -n 1p requirements.lock; "$place/venv/bin/pip" freeze --exclude quorate; } >"$place/run"
"$place/venv/bin/pip" install --quiet --disable-pip-version-check '.[dev]'
{ sed -n 1p requirements-dev.lock; "$place/venv/bin/pip" freeze --exclude quorate; } >"$place/dev"
mv "$place/run" requirements.lock
mv "$place/dev" requirements-dev.lock
