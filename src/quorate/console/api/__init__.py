"""The console's REST API, `/api/v1`.

All operations are listed in one table (`ENDPOINTS` in `routes`), from which the routes and the OpenAPI description are
generated. Within v1, changes are additions only. Errors are returned as `application/problem+json` (see `console/web`).
"""
