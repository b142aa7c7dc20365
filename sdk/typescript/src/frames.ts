// Messages behind four bytes of length, on a plain socket.

import { createConnection, type Socket } from "node:net";

import { FromHost } from "./generated/smrcloud/v1/application.js";

const LENGTH_BYTES = 4;
const READ_BYTES = 2 ** 16;

export interface Connection {
  /** Takes an encoded `FromApplication`. */
  write(message: Buffer): void;
  cancel(): void;
  /** Gives the reason if the host was never reached. */
  readonly ended: Promise<string | undefined>;
}

export function connect(address: string, receive: (message: FromHost) => void): Connection {
  let wasAccepted = false;
  let reason: string | undefined;

  const onFrame = (body: Buffer) => {
    const message = FromHost.decode(body);
    // Runs that an earlier frame has aborted must unwind first. The host sends no more until it has the answer.
    if (message.snapshot ?? message.restore) setImmediate(receive, message);
    else receive(message);
  };
  const socket = open(address, splitFrames(onFrame));
  socket.on("connect", () => (wasAccepted = true));
  socket.on("error", (error) => (reason = error.message));
  socket.on("end", () => socket.destroy());
  return {
    write: (message) => socket.write(frameOf(message)),
    cancel: () => socket.destroy(),
    ended: new Promise((resolve) => socket.once("close", () => resolve(wasAccepted ? undefined : reason))),
  };
}

export function frameOf(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + message.length);
  frame.set(message, frame.writeUInt32BE(message.length));
  return frame;
}

/** Joins chunks only when a length or a frame is complete, so a large frame is copied once. */
export function splitFrames(onFrame: (body: Buffer) => void): (chunk: Buffer) => void {
  let chunks: Buffer[] = [];
  let missing = LENGTH_BYTES;
  return (chunk) => {
    chunks.push(chunk);
    missing -= chunk.length;
    if (missing > 0) return;
    let rest = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    for (let end = endOfFrame(rest); end <= rest.length; end = endOfFrame(rest)) {
      onFrame(rest.subarray(LENGTH_BYTES, end));
      rest = rest.subarray(end);
    }
    chunks = rest.length > 0 ? [rest] : [];
    missing = endOfFrame(rest) - rest.length;
  };
}

function endOfFrame(bytes: Buffer): number {
  return LENGTH_BYTES + (bytes.length < LENGTH_BYTES ? 0 : bytes.readUInt32BE());
}

/** The event `data` would allocate a large buffer for each read. */
function open(address: string, onChunk: (chunk: Buffer) => void): Socket {
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  const callback = (length: number) => (onChunk(Buffer.from(buffer.subarray(0, length))), true);
  const onread = { buffer, callback };
  if (address.startsWith("unix:")) return createConnection({ path: address.slice("unix:".length), onread });
  const [host, port] = address.split(":");
  return createConnection({ host, port: Number(port), noDelay: true, onread });
}
