"""Starts the version that the argument names, so that a test can release one after the other."""

import importlib
import sys

version = sys.argv[1] if sys.argv[1:] else "v1"
importlib.import_module(f"prices_{version}").app.run()
