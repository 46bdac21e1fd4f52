"""The clients that put load on the brokers."""
