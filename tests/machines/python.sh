#!/bin/sh
# Print the interpreter to use for .venv: the version in .python-version, or else any from 3.11 on. Among those, the
# distribution's is preferred because it is fully optimized, which a locally compiled one often is not. An interpreter
# without ensurepip is the last choice. With --oldest, print the oldest supported one that is installed.
case $1 in
--oldest) candidates="/usr/bin/python3.11 python3.11 python3.12 python3.13 python3.14 python3.15 python3" ;;
*) candidates="python$(cat "$(dirname "$0")/../../.python-version") /usr/bin/python3 python3 python3.14 python3.13 python3.12 python3.11" ;;
esac
# A version manager's link can be in a home directory, which the tests' other users cannot enter.
locate='import os, sys
assert sys.version_info >= (3, 11)
print(sys.executable if sys.executable == "/usr/bin/python3" else os.path.realpath(sys.executable))'
for needed in "import ensurepip" pass; do
    for python in $candidates; do
        "$python" -Ic "$needed; $locate" 2>/dev/null && exit 0
    done
done
exit 0
