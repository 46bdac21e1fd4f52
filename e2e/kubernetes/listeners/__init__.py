"""Tests listeners: external addresses, the user's own certificates, OAuth and inter-broker TLS."""


def tls_listener(name, port, service_type, **fields):
    return {"name": name, "port": port, "type": service_type, "tls": True, **fields}
