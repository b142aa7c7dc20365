import { Client, credentials, type ServiceError } from "@grpc/grpc-js";

import { Dispatcher } from "./dispatcher.js";
import { type Declaration, type FromHost, HostService } from "./generated/smrcloud/v1/application.js";
import type { Handlers } from "./handler.js";
import { MAX_MESSAGE_BYTES, Outbox } from "./outbox.js";

const CHANNEL_OPTIONS = {
  "grpc.default_authority": "localhost",
  "grpc.enable_channelz": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_retries": 0,
  "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
};

/** Serves the one stream to the host until it ends, breaks or is stopped. */
export async function attach(
  address: string,
  declaration: Declaration,
  handlers: Handlers,
  stop: AbortSignal,
): Promise<void> {
  const client = new Client(address, credentials.createInsecure(), CHANNEL_OPTIONS);
  const { path, responseDeserialize } = HostService.attach;
  const stream = client.makeBidiStreamRequest(path, (encoded: Buffer) => encoded, responseDeserialize);
  const outbox = new Outbox((message) => stream.write(message));
  const dispatcher = new Dispatcher(handlers, outbox);
  let wasAccepted = false;

  outbox.send({ declaration, steps: [] });
  stop.addEventListener("abort", () => stream.cancel());
  stream.on("data", (message: FromHost) => dispatcher.receive(message));
  stream.on("metadata", () => (wasAccepted = true));
  stream.on("error", (error: ServiceError) => {
    if (!wasAccepted && !stop.aborted)
      console.error(`cannot attach to the host at ${address}: ${error.details}`);
  });
  await new Promise((resolve) => stream.once("status", resolve));

  stream.pause();
  dispatcher.abortAll();
  client.close();
}
