"""Tests certificates and CAs from cert-manager, whose controllers run on the host."""
