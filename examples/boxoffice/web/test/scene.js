// A copy of this project, and servers of the command in $SMRCLOUD. All listen on loopback.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { env } from "node:process";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

const PROJECT = resolve(import.meta.dirname, "..");
const FILES = ["office.py", "boxoffice.toml", "package.json", "tsconfig.json", "page", "test/till.py"];
export const PYTHON_BIN = resolve(PROJECT, "../../../sdk/python/.build/venv/bin");

export class Scene {
  root = mkdtempSync(join(tmpdir(), "boxoffice-"));
  dir = join(this.root, "project");
  #cleanups = [() => rmSync(this.root, { recursive: true })];
  #options = {
    cwd: this.dir,
    env: {
      ...env,
      SMRCLOUD_HOME: join(this.root, "home"),
      PATH: `${PYTHON_BIN}:${PROJECT}/node_modules/.bin:${env.PATH}`,
    },
  };

  constructor(test) {
    mkdirSync(this.dir);
    for (const file of FILES) cpSync(join(PROJECT, file), join(this.dir, file), { recursive: true });
    for (const link of ["app", "node_modules"]) symlinkSync(join(PROJECT, link), join(this.dir, link));
    test.after(async () => {
      const failures = [];
      for (const cleanup of this.#cleanups.reverse())
        await Promise.resolve()
          .then(cleanup)
          .catch((error) => failures.push(error));
      if (failures.length > 0) throw failures[0];
    });
  }

  defer = (cleanup) => void this.#cleanups.push(cleanup);
  read = (file) => readFileSync(join(this.dir, file), "utf8");
  write = (file, text) => writeFileSync(join(this.dir, file), text);

  async shell(line) {
    const running = promisify(execFile)(
      "sh",
      ["-ec", `smrcloud() { "$SMRCLOUD" "$@"; }; ${line}`],
      this.#options,
    );
    return (await running.catch((error) => Promise.reject(new Error(error.message + error.stdout)))).stdout;
  }

  json = async (words) => JSON.parse(await this.shell(`smrcloud ${words} --json`));

  /** Starts a server. Resolves to the fields of its first line with an address, and the function that stops it. */
  async start(words) {
    const server = spawn(env.SMRCLOUD, `${words} --json --listen 127.0.0.1:0`.split(" "), this.#options);
    let log = "";
    server.stderr.on("data", (chunk) => (log += chunk));
    const exited = once(server, "exit");
    const stop = (signal = "SIGTERM") => server.kill(signal) && exited;
    this.defer(() => stop());
    const ready = new Promise((resolve) =>
      createInterface(server.stdout).on("line", (line) => /"(url|address)":/.test(line) && resolve(line)),
    );
    const line = await Promise.race([ready, exited]);
    if (typeof line !== "string") throw new Error(`smrcloud ${words} has exited: ${log}`);
    return { ...JSON.parse(line), stop };
  }

  /** Deploys NAME.toml with a public gateway, and generates page/NAME.ts. Resolves to the gateway's URL. */
  async deploy(file) {
    const { name } = await this.json(`up ${file}.toml --detach`);
    this.defer(() => this.shell(`smrcloud down ${name} --erase`));
    const { url } = await this.start(`gateway ${name} --public`);
    await this.shell(`smrcloud client ${name} --typescript --url ${url} --out page/${file}.ts`);
    return url;
  }

  /** Resolves to the port. */
  async listen(server) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    this.defer(() => server.close().closeAllConnections?.());
    return server.address().port;
  }
}

export async function until(what, holds) {
  for (const end = Date.now() + 60_000; !(await holds()); await setTimeout(50)) {
    if (Date.now() > end) throw new Error(`timed out: ${what}`);
  }
}
