"""Drives a real service through a random sequence of operations, and checks it against a model."""
