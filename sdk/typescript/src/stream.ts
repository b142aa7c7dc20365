import { Dispatcher } from "./dispatcher.js";
import { connect } from "./frames.js";
import type { Declaration } from "./generated/smrcloud/v1/application.js";
import type { Handlers } from "./handler.js";
import { Outbox } from "./outbox.js";

/** Serves the one stream to the host until it ends, breaks or is stopped. */
export async function attach(
  address: string,
  declaration: Declaration,
  handlers: Handlers,
  stop: AbortSignal,
): Promise<void> {
  const outbox = new Outbox((message) => connection.write(message));
  const dispatcher = new Dispatcher(handlers, outbox);
  const connection = connect(address, (message) => dispatcher.receive(message));

  outbox.send({ declaration, steps: [] });
  stop.addEventListener("abort", () => connection.cancel());
  const reason = await connection.ended;
  if (reason !== undefined && !stop.aborted)
    console.error(`cannot attach to the host at ${address}: ${reason}`);
  dispatcher.abortAll();
}
