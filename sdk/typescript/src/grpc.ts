import { Client, credentials, type ServiceError } from "@grpc/grpc-js";

import type { Connection, Receive } from "./connection.js";
import { HostService } from "./generated/smrcloud/v1/application.js";
import { MAX_MESSAGE_BYTES } from "./outbox.js";

const CHANNEL_OPTIONS = {
  "grpc.default_authority": "localhost",
  "grpc.enable_channelz": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_retries": 0,
  "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
};

/** For a host that offers no frames. */
export function connect(address: string, receive: Receive): Connection {
  const client = new Client(address, credentials.createInsecure(), CHANNEL_OPTIONS);
  const { path, responseDeserialize } = HostService.attach;
  const stream = client.makeBidiStreamRequest(path, (encoded: Buffer) => encoded, responseDeserialize);
  let wasAccepted = false;
  let reason: string | undefined;

  stream.on("data", receive);
  stream.on("metadata", () => (wasAccepted = true));
  stream.on("error", (error: ServiceError) => (reason = error.details));
  const ended = new Promise((resolve) => stream.once("status", resolve)).then(() => {
    stream.pause();
    client.close();
    return wasAccepted ? undefined : reason;
  });
  return { write: (message) => stream.write(message), cancel: () => stream.cancel(), ended };
}
