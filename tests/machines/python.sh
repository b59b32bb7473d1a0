#!/bin/sh
# The interpreter for .venv: 3.11 or later. The distribution's comes first: it is built with all optimisation, which one that
# was compiled by hand often lacks (the same loop took 1.7 times as long). One that cannot make an environment comes last.
for needed in "import ensurepip, sys" "import sys"; do
    for python in /usr/bin/python3 python3 python3.13 python3.12 python3.11; do
        if "$python" -Ic "$needed; sys.exit(sys.version_info < (3, 11))" 2>/dev/null; then
            echo "$python"
            exit 0
        fi
    done
done
