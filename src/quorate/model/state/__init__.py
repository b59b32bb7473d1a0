"""The formats of the files in a node's state directory, and of the private node attributes in which nodes report their
state.
"""
