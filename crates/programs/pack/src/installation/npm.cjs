// Runs npm in its sandbox. npm cannot dial a Unix socket, so a port of the sandbox leads to the registry.

const { spawn } = require("node:child_process");
const fs = require("node:fs");
const net = require("node:net");
const { pipeline } = require("node:stream");

const [url, path, target, npm] = process.argv.slice(1);
const { hostname, port } = new URL(url);

// To prepare a dependency from git, some versions of npm run its scripts despite --ignore-scripts.
const words = `${fs.existsSync("package-lock.json") ? "ci" : "install"} --omit=dev --ignore-scripts
  --git=/bin/false --registry=${url} --globalconfig=/dev/null --fetch-retry-mintimeout=500 --no-audit --no-fund
  --no-update-notifier --logs-max=0 --loglevel=error --no-usage`;

function finish(code) {
  if (code !== 0) process.exit(1);
  fs.mkdirSync("node_modules", { recursive: true });
  // It has the addresses of this run.
  fs.rmSync("node_modules/.package-lock.json", { force: true });
  fs.renameSync("node_modules", `${target}/node_modules`);
  process.exit(0);
}

net
  .createServer((client) => pipeline(client, net.connect(path), client, () => {}))
  .listen(port, hostname, () => {
    spawn(process.execPath, [npm, ...words.split(/\s+/)], { stdio: "inherit" }).on("exit", finish);
  });
