"""One tenant attacks the brokers and the gateway, and another tenant must see no error.

The cluster has TLS, SASL, ACLs and a quota for the attacker, and otherwise default limits. An attack
is a function that starts it, checks that it has reached its target, and leaves it running. The
administrator then stops it with the commands in docs/operations/multi-tenancy.md.

The victim's latency is printed and never asserted. The attacker shares the machine's cores, so a
meaningful figure needs release binaries (PROGRAMS) and spare cores.
"""
