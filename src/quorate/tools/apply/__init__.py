"""`quorate apply`: one document says what a cluster should be, and the command makes it so (docs/decisions/0470).

`document` reads it. `settings` and `resources` work out what would change. `plan` puts these together, predicts what clients would notice,
and carries them out. `operator_state` is what people have set, and a document leaves alone.
"""
