"""The host side of alerts: the alert journal, the execution of alert agents, and the handling of operators' answers.

An alert can ask the operator for a decision, such as whether to fail over now. The operator answers with a signed
token, usually by clicking a link in the alert.
"""
