/** docs/coding/web.md describes each code. */
export type ErrorCode =
  | "unknown"
  | "unproven"
  | "outdated"
  | "signed_out"
  | "sign_in"
  | "forbidden"
  | "invalid"
  | "full"
  | "fault"
  | "lost"
  | "trimmed"
  | "diverged";

/** Names a write that may have run, or may still run. It is plain JSON, so a page can store it. */
export interface Unsettled {
  readonly idempotencyKey: string;
  /** The agreed time until which the service is asked to keep the key, in ms since 1970. */
  readonly keptUntilMs: number;
  /** No envelope of the write is valid beyond this agreed time. */
  readonly repeatUntilMs: number;
  /** The id of the caller that owns the key. */
  readonly caller: string;
}

/** A call has no result, and no handler has refused it. */
export class CallError extends Error {
  override readonly name = "CallError";
  /** Present if a write may take effect nevertheless. Pass it as the option `repeat` of the same call. */
  unsettled?: Unsettled;

  constructor(
    readonly code: ErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export const GENERATE_AGAIN = "this client must be generated again with `smrcloud client`";

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
