"""Measures what the mistakes of a program cost other clients."""
