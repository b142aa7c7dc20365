import { local } from "./agreed.js";
import { FromApplication } from "./generated/smrcloud/v1/application.js";

export const MAX_MESSAGE_BYTES = 2 ** 30;

/** Joins all that one turn of the event loop sends. Protobuf reads concatenated messages as their union. */
export class Outbox {
  readonly #write: (message: Buffer) => void;
  readonly #maxBytes: number;
  #filling: { parts: Uint8Array[]; bytes: number } | undefined;

  constructor(write: (message: Buffer) => void, maxBytes = MAX_MESSAGE_BYTES) {
    this.#write = write;
    this.#maxBytes = maxBytes;
  }

  /** Throws, and sends nothing, if the part alone is too large for a message. */
  send(part: Omit<FromApplication, "previews">): void {
    const encoded = FromApplication.encode({ ...part, previews: [] }).finish();
    if (encoded.length > this.#maxBytes) {
      throw new RangeError(
        `a message to the host has at most ${this.#maxBytes} bytes, not ${encoded.length}`,
      );
    }
    if (!this.#filling || this.#filling.bytes + encoded.length > this.#maxBytes) {
      const { parts } = (this.#filling = { parts: [], bytes: 0 });
      // The connection must not inherit the clock of the run that sends first.
      local(() =>
        setImmediate(() => {
          this.#filling = undefined;
          this.#write(Buffer.concat(parts));
        }),
      );
    }
    this.#filling.parts.push(encoded);
    this.#filling.bytes += encoded.length;
  }
}
