"""The web console's forms that create, edit and delete objects of the configuration. Each leads to a staged change.

- `submission.py` converts between definitions, form fields and edits.
- `merging.py` merges a refused form into what others have changed meanwhile.
- `fields.py` renders single fields.
- `page.py` puts the fields of an object together.
- `routes.py` handles the requests.
"""
