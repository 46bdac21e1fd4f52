"""The recovery guide, retention, erasure and catch-up keep every record that they should."""
