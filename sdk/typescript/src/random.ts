import { createHash } from "node:crypto";

import { checkInteger } from "./encoding.js";

const MAX_U64 = 2n ** 64n - 1n;

/** Chance that is equal on every replica and in every SDK. It is predictable, so never use it for secrets. */
export class Random {
  readonly #seed: Uint8Array;
  #nextBlock = 0n;
  #unused: Buffer = Buffer.alloc(0);

  /** @internal */
  constructor(seed: Uint8Array) {
    this.#seed = seed;
  }

  bytes(count: number): Uint8Array {
    return this.#draw(checkInteger("the count of bytes", count));
  }

  /** An integer from 0 to `bound - 1`, each equally likely. */
  below(bound: number): number {
    const modulus = BigInt(checkInteger("the bound", bound, { min: 1 }));
    for (;;) {
      const drawn = this.#draw(8).readBigUInt64LE();
      if (drawn < MAX_U64 - (MAX_U64 % modulus)) return Number(drawn % modulus);
    }
  }

  /** At least 0 and less than 1, like `Math.random()`. */
  fraction(): number {
    return Number(this.#draw(8).readBigUInt64LE() >> 11n) / 2 ** 53;
  }

  /** @internal */
  uuid(): string {
    const bytes = this.#draw(16);
    bytes[6] = (bytes.readUInt8(6) & 0x0f) | 0x40;
    bytes[8] = (bytes.readUInt8(8) & 0x3f) | 0x80;
    return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  #draw(count: number): Buffer {
    const drawn = Buffer.alloc(count);
    for (let filled = 0; filled < count;) {
      if (this.#unused.length === 0) this.#refill();
      const copied = this.#unused.copy(drawn, filled);
      this.#unused = this.#unused.subarray(copied);
      filled += copied;
    }
    return drawn;
  }

  #refill(): void {
    const block = Buffer.alloc(8);
    block.writeBigUInt64LE(this.#nextBlock++);
    this.#unused = createHash("sha256").update(this.#seed).update(block).digest();
  }
}
