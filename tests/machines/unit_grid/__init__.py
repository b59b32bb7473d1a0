"""Cross systemd units with cluster events on two machines, under Pacemaker and under quorate: `make grid ONLY=unit`.

`services` and `events` are the two tables, `site` runs a cluster through them, and `verdict` compares the stacks. The
programs in `guest` run on the machines, and write down what processes and clients show there.
"""
