"""Runs pip in its sandbox. pip cannot dial a Unix socket, so a port of the sandbox leads to the index."""

import contextlib
import os
import socket
import subprocess
import sys
from threading import Thread
from urllib.parse import urlsplit

url, path, target = sys.argv[1:]


def copy(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_WR)


def forward(listener):
    while True:
        pip, index = listener.accept()[0], socket.socket(socket.AF_UNIX)
        index.connect(path)
        for ends in (pip, index), (index, pip):
            Thread(target=copy, args=ends, daemon=True).start()


address = urlsplit(url)
Thread(target=forward, args=[socket.create_server((address.hostname, address.port))], daemon=True).start()
os.makedirs("wheels", exist_ok=True)
os.makedirs(f"{target}/site")
arguments = f"""-I -m pip install --requirement requirements.txt --target {target}/site --only-binary :all:
    --index-url {url} --find-links wheels --retries 2 --timeout 120 --no-compile --no-cache-dir --no-input
    --disable-pip-version-check --no-warn-conflicts --progress-bar off"""
# With this value, pip reads no configuration file, not even that of its installation.
os.environ["PIP_CONFIG_FILE"] = os.devnull
sys.exit(subprocess.call([sys.executable, *arguments.split()]))
