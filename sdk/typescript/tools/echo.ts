// A plain unary gRPC server, to compare the cost of a command with.

import { type handleUnaryCall, Server, ServerCredentials } from "@grpc/grpc-js";

import { Entry } from "#internal/generated/smrcloud/v1/application.js";

const socket = process.argv[2];
if (!socket) {
  console.error("usage: echo SOCKET");
  process.exit(2);
}

const echo: handleUnaryCall<Entry, Entry> = (call, answer) => answer(null, call.request);
const encode = (entry: Entry) => Buffer.from(Entry.encode(entry).finish());
const decode = (bytes: Buffer) => Entry.decode(bytes);

const server = new Server({ "grpc.enable_channelz": 0 });
server.register("/smrcloud.bench.Echo/Echo", echo, encode, decode, "unary");
server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
});
