"""Judges observations. It imports nothing of the product, and uses no clock, file, socket or thread."""
