import type { FromHost } from "./generated/smrcloud/v1/application.js";

export type Receive = (message: FromHost) => void;

/** To the host, by frames or by gRPC. */
export interface Connection {
  /** Takes an encoded `FromApplication`. */
  write(message: Buffer): void;
  cancel(): void;
  /** Gives the reason if the host was never reached. */
  readonly ended: Promise<string | undefined>;
}
