/** Thrown by a handler to reply `error: ` and the message. Earlier writes of the command stay. */
export class Refusal extends Error {
  override readonly name = "Refusal";
}

/** Unwinds a handler whose run the host has ended, as at a wait. Catching it does not resume the run. */
export class Aborted extends Error {
  override readonly name = "Aborted";

  constructor() {
    super("the host has ended this run of the command");
  }
}

/** An application, context or entry was used at a time when it cannot be. */
export class MisuseError extends Error {
  override readonly name = "MisuseError";
}

/** A counter would have left its range, and is unchanged. */
export class OutOfRange extends RangeError {
  override readonly name = "OutOfRange";
}
