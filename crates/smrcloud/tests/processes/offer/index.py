"""An index for pip and npm that demands a password. It also writes the packages that a folder brings."""

import base64
import io
import json
import tarfile
import threading
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

files = {}


class Index(BaseHTTPRequestHandler):
    def do_GET(self):
        with open("../requests", "a") as log:
            print(self.path, file=log)
        if "endless" in self.path:
            threading.Event().wait()
        is_known = self.headers["Authorization"] == "Basic " + base64.b64encode(b"offer:sesame").decode()
        self.send_response(403 if not is_known or "private" in self.path else 200 if self.path in files else 404)
        self.end_headers()
        self.wfile.write(files.get(self.path, b""))


def wheel(name, version, requires=None):
    file, info, data = f"{name}-{version}-py3-none-any.whl", f"{name}-{version}.dist-info", io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        archive.writestr(f"{name}.py", f"TEXT = '{name} {version}'")
        needs = f"Requires-Dist: {requires}\n" if requires else ""
        archive.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{needs}")
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr(f"{info}/RECORD", "")
    files[f"/files/{file}"] = data.getvalue()
    page = f"/simple/{name}/"
    files[page] = files.get(page, b"") + f'<a href="../../files/{file}">{file}</a>'.encode()
    return data.getvalue()


def tarball(name):
    package, data = {"name": name, "version": "1.0.0", "scripts": {"install": "exit 1"}}, io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:gz") as archive:
        for file, text in {"package.json": json.dumps(package), "index.js": "exports.text = 'hello'"}.items():
            entry = tarfile.TarInfo(f"package/{file}")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    files["/files/1.tgz"] = data.getvalue()
    versions = {"1.0.0": {**package, "dist": {"tarball": f"{url}/files/1.tgz"}}}
    files["/npm/" + name.replace("/", "%2f")] = json.dumps({"name": name, "versions": versions}).encode()


server = ThreadingHTTPServer(("127.0.0.1", 0), Index)
url = f"http://127.0.0.1:{server.server_port}"
wheel("greeting", 1)
wheel("greeting", 2)
wheel("detour", 1, f"other @ {url}/elsewhere/other-1-py3-none-any.whl")
Path("own-1-py3-none-any.whl").write_bytes(wheel("own", 1, "greeting==1"))
tarball("@acme/greeting")
print(json.dumps({"listen": url.removeprefix("http://")}, separators=",:"), flush=True)
server.serve_forever()
