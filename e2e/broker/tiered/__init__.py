"""Tiered storage: reads across the boundary, deletion, faults, restores, and the stores."""
