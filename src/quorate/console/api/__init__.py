"""The API for programs, `/api/v1`: the table `rows` has all its operations, from which routes and description are made.

Within v1 there are additions only. Errors are `application/problem+json` (`console/web`).
"""
