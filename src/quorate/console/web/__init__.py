"""What the pages and the API share: forms, error responses, and the guard (the middleware in front of all routes).

A form that changes something has a hidden field `FORM_TOKEN` with the CSRF token `form_token(request)`; JavaScript
sends it in the header `X-Form-Token`. The guard refuses a browser's POST without it, so no page has to check.
`read_form(request)` returns the fields.

Paths under `/static/` are public. For every other path, `request.state.visitor` is the authenticated user. If a route
raises `RequestRefused`, `refusal_response` turns the exception into a response.
"""
