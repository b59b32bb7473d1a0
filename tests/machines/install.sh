#!/bin/sh
# install.sh PYTHON: install this project and the packages of requirements-dev.lock into the environment of PYTHON.
# uv needs seconds where pip needs most of a minute. pip is the fallback if uv is unavailable or fails, or if pip is
# configured with no-index.
python=$1
pip() { "$python" -Im pip "$@" --disable-pip-version-check; }
uv() { "$python" -Im uv pip install -q --python "$python" --no-deps "$@" 2>/dev/null; }

settings=$("$python" -Im pip config list 2>/dev/null)
index=
for scope in :env: install global; do
    [ -n "$index" ] || index=$(printf '%s\n' "$settings" | sed -n "s/^$scope[.]index-url='\(.*\)'\$/\1/p")
done
[ -z "$index" ] || export UV_DEFAULT_INDEX="$index"
export UV_LINK_MODE=copy UV_HTTP_TIMEOUT="${UV_HTTP_TIMEOUT:-20}"

case $settings in
*.no-index=*) ;;
*)  pip install -qq --no-deps --only-binary :all: "$(grep '^uv==' requirements-dev.lock)" 2>/dev/null &&
        uv --compile-bytecode -r requirements.lock &&
        uv -r requirements-dev.lock &&
        uv --no-build-isolation -e . &&
        exit 0 ;;
esac
packages=$(mktemp)
trap 'rm -f "$packages"' EXIT
grep -v '^uv==' requirements-dev.lock >"$packages"
pip install -qq -r "$packages" && pip install -qq --no-build-isolation --no-deps -e .
