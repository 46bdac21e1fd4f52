"""The basic path through each part of Millrace. `make test` runs all of these tests."""
