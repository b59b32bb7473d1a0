"""`make soak ONLY=nemesis`: random faults on real clusters, judged from outside.

`recipes` lists the clusters and what the manual promises for each. `scenarios` draws episodes, which consist of
`steps`. `machines` plans the lab, and `cluster` plays an episode in it with `faults` and `administrator`. `judge` gives
the verdict. `campaign` runs one episode after the other, and prints the `timeline` of one that fails. `inside` holds
what runs on the nodes.
"""
