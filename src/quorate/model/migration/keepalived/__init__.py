"""Converts the keepalived.conf files of a pair into cluster resources, and reports every difference in behaviour.

`node` interprets the statements of one node, `pair` matches the two nodes, and `resources` writes the CIB.

Source: keepalived.conf(5), and the log of keepalived 2.2.7 where the page is silent or wrong.
"""
