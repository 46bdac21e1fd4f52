"""Tests of the programs around the broker: the gateway, Connect, SQL and millracectl."""
