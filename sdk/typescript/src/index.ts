/// <reference lib="esnext.disposable" preserve="true" />

export { local } from "./agreed.js";
export {
  Application,
  type ApplicationOptions,
  type ContainerOptions,
  type StreamOptions,
} from "./application.js";
export type { CommandOptions, TypedOptions } from "./command.js";
export type { Cell, Counter, Mutex, Sequence, Stream } from "./containers.js";
export type { Context, Timer, TimerRange } from "./context.js";
export { Aborted, LossyWrite, MisuseError, OutOfRange, Refusal } from "./errors.js";
export type { AnyResult, Arguments, Handler, Memory, Reply } from "./handler.js";
export type { JsonOptions } from "./json.js";
export type { Condition, Entry, Lock } from "./lock.js";
export type { Conversion, JsonConversion } from "./migration.js";
export { ExactNumber } from "./number.js";
export { type Page, pageOf, type Paging, type Row } from "./page.js";
export type { Random } from "./random.js";
export type { DescribedSchema, Schema } from "./schema.js";
export type { Bounds, Index, IndexOptions } from "./table-index.js";
export type { Range, Table } from "./table.js";
export type { Allow, User } from "./user.js";
