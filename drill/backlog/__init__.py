"""Measures how long clients wait while many timers are due."""
