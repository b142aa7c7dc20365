import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, on, once } from "node:events";
import { join } from "node:path";
import { promisify } from "node:util";

import { Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";

import {
  type FromApplication,
  type FromHost,
  HostService,
  type Step,
  type Turn,
} from "#internal/generated/smrcloud/v1/application.js";

export const CARELESS = join(import.meta.dirname, "careless.js");
export const ORDINARY = join(import.meta.dirname, "ordinary.js");

type Stream = ServerDuplexStream<FromApplication, FromHost>;

/** Starts a program under a host whose turns the test gives. */
export async function startHost(program = CARELESS, variables: Record<string, string> = {}) {
  const server = new Server();
  const calls = new EventEmitter();
  server.addService(HostService, { attach: (stream: Stream) => calls.emit("attach", stream) });
  const port = await promisify(server.bindAsync.bind(server))(
    "127.0.0.1:0",
    ServerCredentials.createInsecure(),
  );
  const address = `127.0.0.1:${port}`;
  // This server is no proxy, so the application attaches only if it ignores the variable.
  const env = { SMRCLOUD_HOST: address, grpc_proxy: `http://${address}`, ...variables };
  const child = spawn(process.execPath, [program], { env, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  const ended = once(child, "close").then(() => ({ code: child.exitCode, output }));
  const unlessEnded = <Value>(promise: Promise<Value>) =>
    Promise.race([promise, ended.then(() => assert.fail("the application has ended"))]);

  const [stream] = (await unlessEnded(once(calls, "attach"))) as [Stream];
  const messages = on(stream, "data");
  const receive = async () => ((await unlessEnded(messages.next())).value as [FromApplication])[0];
  const { declaration } = await receive();

  return {
    declaration,
    server,
    stream,
    child,
    ended,
    start(run: bigint, verb: string, words: string[] = []): Turn {
      const command = declaration?.commands.findIndex(({ usage }) => usage.split(" ")[0] === verb);
      const zeros = new Uint8Array(32);
      return {
        run,
        start: {
          command,
          arguments: words,
          typedArguments: "",
          onlyDecodes: false,
          caller: zeros,
          seed: zeros,
          nowMs: 0n,
          decidedMs: 0n,
        },
      };
    },
    /** Sends one message, and returns the steps of the next one. */
    async exchange(...turns: Turn[]): Promise<Step[]> {
      stream.write({ turns });
      return (await receive()).steps;
    },
    /** Runs a command to its end, with no value for any key. */
    async play(verb: string, words: string[] = []) {
      const operations: string[] = [];
      for (let turn = this.start(0n, verb, words); ; turn = emptyResult(0n)) {
        const [step, ...others] = await this.exchange(turn);
        assert(step && others.length === 0, "a run answers a turn with one step");
        const fields = step.operations.flatMap((operation) => Object.entries(operation));
        operations.push(
          ...fields.filter(([name, value]) => name !== "container" && value).map(([name]) => name),
        );
        if (step.reply || step.result || step.failure)
          return { operations, reply: step.reply?.toString() ?? step.result, failure: step.failure ?? "" };
      }
    },
    async [Symbol.asyncDispose]() {
      server.forceShutdown();
      await ended;
    },
  };
}

export function emptyResult(run: bigint): Turn {
  return { run, result: { entries: [{ key: new Uint8Array() }], timers: [], earlier: [] } };
}
