"""The web console's forms that create, edit and delete objects of the configuration. Each leads to a staged change.

- `submission.py` converts between definitions, form fields and edits.
- `fields.py` renders single fields.
- `page.py` puts the fields of an object together.
- `routes.py` handles the requests.
"""
