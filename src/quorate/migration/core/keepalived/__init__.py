"""Converts the keepalived.conf files of several nodes into cluster resources, and reports every difference in behaviour.

`node` interprets the file of one node, and `conversion` combines the nodes and writes the CIB.

Source: the parser and the state dumps of keepalived 2.2.7, which often differ from keepalived.conf(5).
"""
