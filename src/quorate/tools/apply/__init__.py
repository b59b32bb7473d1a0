"""`quorate apply`: one document declares the desired state of a cluster, and the command applies it
(docs/decisions/0470).

`document` parses the document. `settings` and `resources` compute the changes. `plan` combines them, predicts the
outage, and executes them. `operator_state` handles the state that operators have set, such as standby, which a document
leaves alone.
"""
