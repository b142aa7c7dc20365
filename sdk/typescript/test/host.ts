import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, on, once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";

import { frameOf, splitFrames } from "#internal/frames.js";
import {
  FromApplication,
  FromHost,
  type Step,
  type Turn,
} from "#internal/generated/smrcloud/v1/application.js";

export const CARELESS = join(import.meta.dirname, "careless.js");
export const ORDINARY = join(import.meta.dirname, "ordinary.js");

/** Starts a program under a host whose turns the test gives. */
export async function startHost(program = CARELESS, variables: Record<string, string> = {}) {
  const server = createServer().listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const env = {
    SMRCLOUD_HOST: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    SMRCLOUD_RULES: "deterministic,strict,keep-fields",
    ...variables,
  };
  const child = spawn(process.execPath, [program], { env, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => (output += text));
  const ended = once(child, "close").then(() => ({ code: child.exitCode, output }));
  const unlessEnded = <Value>(promise: Promise<Value>) =>
    Promise.race([promise, ended.then(() => assert.fail("the application has ended"))]);

  const [socket] = (await unlessEnded(once(server, "connection"))) as [Socket];
  server.close();
  const frames = new EventEmitter();
  const messages = on(frames, "message");
  socket.on(
    "data",
    splitFrames((body) => frames.emit("message", FromApplication.decode(body))),
  );
  const receive = async () => ((await unlessEnded(messages.next())).value as [FromApplication])[0];
  const { declaration } = await receive();

  return {
    declaration,
    socket,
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
      socket.write(frameOf(FromHost.encode({ turns }).finish()));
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
        const reply = (step.reply ?? step.data)?.toString() ?? step.text ?? step.result;
        if (reply !== undefined || step.failure) return { operations, reply, failure: step.failure ?? "" };
      }
    },
    async [Symbol.asyncDispose]() {
      socket.destroy();
      await ended;
    },
  };
}

export function emptyResult(run: bigint): Turn {
  return { run, result: { entries: [{ key: new Uint8Array() }], timers: [], earlier: [] } };
}
