import { BinaryWriter } from "@bufbuild/protobuf/wire";

import { local } from "./agreed.js";
import { FromApplication } from "./generated/smrcloud/v1/application.js";

export const MAX_MESSAGE_BYTES = 2 ** 30;
/** A writer keeps its buffer, so it is replaced after a larger part. */
const MAX_KEPT_BYTES = 2 ** 16;

/** Joins all that one turn of the event loop sends. Protobuf reads concatenated messages as their union. */
export class Outbox {
  readonly #write: (message: Buffer) => void;
  readonly #maxBytes: number;
  #writer: BinaryWriter | undefined;
  #parts: Uint8Array[] = [];
  #bytes = 0;
  /** Undefined unless a message is due. */
  #senders: (() => void)[] | undefined;

  constructor(write: (message: Buffer) => void, maxBytes = MAX_MESSAGE_BYTES) {
    this.#write = write;
    this.#maxBytes = maxBytes;
  }

  /** Throws, and sends nothing, if the part alone is too large for a message. */
  send({ declaration, steps, memory }: Omit<FromApplication, "previews">): void {
    // An exception would leave a part of the message in it.
    const writer = this.#writer ?? new BinaryWriter();
    this.#writer = undefined;
    const encoded = FromApplication.encode({ declaration, steps, memory, previews: [] }, writer).finish();
    if (encoded.length <= MAX_KEPT_BYTES) this.#writer = writer;
    if (encoded.length > this.#maxBytes) {
      throw new RangeError(
        `a message to the host has at most ${this.#maxBytes} bytes, not ${encoded.length}`,
      );
    }
    if (this.#bytes + encoded.length > this.#maxBytes) this.#flush();
    this.#parts.push(encoded);
    this.#bytes += encoded.length;
    this.#schedule();
  }

  /** Calls `sender` when all ready promise callbacks have run, in time for the next message. */
  sendLater(sender: () => void): void {
    this.#schedule().push(sender);
  }

  #schedule(): (() => void)[] {
    if (this.#senders) return this.#senders;
    // The connection must not inherit the clock of the run that sends first.
    local(() => setImmediate(this.#onDue));
    return (this.#senders = []);
  }

  readonly #onDue = () => {
    this.#senders?.forEach((sender) => sender());
    this.#senders = undefined;
    this.#flush();
  };

  #flush(): void {
    if (this.#parts.length > 0) this.#write(Buffer.concat(this.#parts));
    this.#parts = [];
    this.#bytes = 0;
  }
}
