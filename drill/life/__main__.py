"""Starts the drill. After an exception, Python would exit with 1, which stands for a violation."""

import sys
import traceback

try:
    from .cli import main

    sys.exit(main())
except Exception:
    traceback.print_exc()
    sys.exit(2)
