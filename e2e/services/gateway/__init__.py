"""The gateway's REST APIs: REST Proxy v2 and v3, reads and tails, callers, limits and replicas.

Schemathesis also generates requests from the OpenAPI document. LONG=1 generates more of them, and
also generates the resource names in their paths. SEED selects other requests.
"""
