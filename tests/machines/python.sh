#!/bin/sh
# Print the interpreter to use for .venv: Python 3.11 or later. The distribution's is preferred because it is fully
# optimized, which a locally compiled one often is not (the same loop took 1.7 times as long). An interpreter without
# ensurepip is the last choice.
for needed in "import ensurepip, sys" "import sys"; do
    for python in /usr/bin/python3 python3 python3.13 python3.12 python3.11; do
        if "$python" -Ic "$needed; sys.exit(sys.version_info < (3, 11))" 2>/dev/null; then
            echo "$python"
            exit 0
        fi
    done
done
