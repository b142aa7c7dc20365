"""Measurements of indexes, import, export, the archive and erasure."""

import os
import shutil
from pathlib import Path

PROGRAM = Path(os.environ.get("SMRCLOUD") or shutil.which("smrcloud") or "smrcloud").resolve()
