"""Two storage controllers, a shelf and a client as virtual machines: takeovers under a client's writes (`python -m
tests.machines.storage`).

The machines are not made here: a folder with the program `lab` starts them (`machines`). `install` puts this checkout on the controllers,
`stack` makes cluster, set and client, `writes` judges, `takeovers` has what happens to them, `rounds` the order of it.
"""
