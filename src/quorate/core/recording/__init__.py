"""What a manager heard, written down so that it can be played again: each event with a digest of its effects, and the manager's whole
state from time to time (`checkpoint`).

Nothing is opened here. `model/state/recording` has the frames of the files, `host/manager/recorder` writes them, and `analysis/replay`
plays them.
"""
