"""Serves an index of packages on loopback from the current folder, and prints its URL.

It has `greetings`, and the dependencies of the SDK as this interpreter has them. The wheel of the SDK goes
into the folder of the argument.
"""

import sys
import tomllib
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from importlib.metadata import distribution
from pathlib import Path
from zipfile import ZipFile

from pip._vendor.packaging.requirements import Requirement
from pip._vendor.packaging.utils import canonicalize_name

SDK = Path(__file__).parents[2] / "sdk/python"


def write_wheel(folder, name, files, requires=(), version="1.0"):
    stem = f"{name.replace('-', '_')}-{version}"
    fields = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}"]
    folder.mkdir(parents=True, exist_ok=True)
    with ZipFile(folder / f"{stem}-py3-none-any.whl", "w") as wheel:
        for path, content in files.items():
            wheel.writestr(str(path), content)
        fields += [f"Requires-Dist: {line}" for line in requires]
        wheel.writestr(f"{stem}.dist-info/METADATA", "\n".join(fields))
        wheel.writestr(f"{stem}.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{stem}.dist-info/RECORD", "")


def publish_installed(lines):
    for wanted in map(Requirement, lines):
        if wanted.marker is None or wanted.marker.evaluate({"extra": ""}):
            name, found = canonicalize_name(wanted.name), distribution(wanted.name)
            code = [it for it in found.files if it.suffix in (".py", ".so") and it.parts[0] != ".."]
            requires = found.requires or []
            write_wheel(Path(name), name, {it: it.read_binary() for it in code}, requires, found.version)
            publish_installed(requires)


dependencies = tomllib.loads((SDK / "pyproject.toml").read_text())["project"]["dependencies"]
sources = {it.relative_to(SDK / "src"): it.read_bytes() for it in SDK.glob("src/smrcloud/**/*.py")}
write_wheel(Path(sys.argv[1]), "smrcloud", sources, dependencies)
write_wheel(Path("greetings"), "greetings", {"greetings.py": "greet = '{}, {}!'.format"})
publish_installed(dependencies)
server = ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler)
print(f"http://127.0.0.1:{server.server_port}/", flush=True)
server.serve_forever()
