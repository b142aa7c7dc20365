// The module `smrcloud/web`. It calls a service through a public gateway, and does not trust that gateway.
// `smrcloud client NAME --typescript` adds the types of a program; see docs/coding/web.md.

export { Refusal } from "../errors.js";
export { ExactNumber } from "../number.js";
export { Client, type Options, type ReadOptions, type Service, type WriteOptions } from "./client.js";
export { CallError, type ErrorCode, type Unsettled } from "./errors.js";
export type { FollowOptions, StreamEvent, Subscription } from "./subscription.js";
export type { User } from "./wire.js";
