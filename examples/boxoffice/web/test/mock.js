// A mock gateway in front of the real one. Each test gives it another way to cheat.

import { Buffer } from "node:buffer";
import { createHash, generateKeyPairSync, sign } from "node:crypto";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

/** Offsets in a sealed envelope. The last three exist in a write. */
export const AT = {
  envelope: 64,
  senderKey: 97,
  wantsProof: 153,
  idempotencyKey: 156,
  keptUntil: 189,
  replaces: 197,
};

export class Mock {
  /** The bodies of all requests. */
  seen = [];

  constructor(real) {
    this.real = real;
    this.behave();
    this.server = createServer((request, response) =>
      this.#serve(request, response).catch(() => response.destroy()),
    );
  }

  /** `answer` maps an envelope to a body. `items` maps it to the items of a stream. */
  behave({ answer = this.send, items = this.follow } = {}) {
    Object.assign(this, { answer, items });
  }

  /** Cheats on the next envelope alone. */
  once(cheat) {
    this.answer = (sealed) => {
      this.answer = this.send;
      return cheat(sealed);
    };
  }

  /** Passes an error on as if it were an answer. */
  send = async (sealed) => buffer((await this.#post("/v1/envelopes", sealed)).body);

  follow = (sealed, signal) => itemsOf(this.#post("/v1/follow", sealed, signal));

  #post(path, body, signal) {
    return fetch(new URL(path, this.real), {
      method: "POST",
      headers: { "Content-Type": "application/octet-stream" },
      body,
      signal,
    });
  }

  async #serve(request, response) {
    const sealed = await buffer(request);
    this.seen.push(Buffer.from(sealed));
    if (request.url !== "/v1/follow") return response.end(await this.answer(sealed));
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    for await (const item of this.items(sealed, closed.signal))
      response.write(`data: ${item.toString("base64")}\n\n`);
    response.end();
  }
}

async function* itemsOf(response) {
  let rest = "";
  for await (const chunk of (await response).body) {
    const lines = (rest + Buffer.from(chunk)).split("\n");
    rest = lines.pop();
    yield* lines
      .filter((line) => line.startsWith("data:"))
      .map((line) => Buffer.from(line.slice(5), "base64"));
  }
}

/** A copy with `part` at an offset, in place of so many bytes. */
export function patched(bytes, offset, part, length = part.length) {
  if (offset < 0) throw new RangeError("the bytes to replace were not found");
  return Buffer.concat([bytes.subarray(0, offset), Buffer.from(part), bytes.subarray(offset + length)]);
}

export function questionOf(sealed) {
  const parts = [Buffer.from("SMRCLOUD-ENVELOPE-V1"), sealed.subarray(AT.envelope)];
  const withLength = (hash, part) => hash.update(BigUint64Array.of(BigInt(part.length))).update(part);
  return parts.reduce(withLength, createHash("sha256")).digest();
}

/** The same question, validly signed by a key of the gateway. */
export function underOwnKey(sealed) {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const own = patched(sealed, AT.senderKey, publicKey.export({ type: "spki", format: "der" }).subarray(-32));
  return patched(own, 0, sign(null, questionOf(own), privateKey));
}

/** An answer with the proof `Channel`. */
export function withoutProof(bound) {
  return patched(bound, 37 + bound.readUInt32LE(33), [1, ...Buffer.alloc(8)], Infinity);
}

/** An invented fault, with the proof of a genuine answer. */
export function withFault(bound, text) {
  return patched(bound, 32, [3, text.length, 0, 0, 0, ...Buffer.from(text)], 5 + bound.readUInt32LE(33));
}
