/** Thrown to refuse a command with this message. Earlier writes stay, unless the application is atomic. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  /** The program's own code, by which clients distinguish refusals. */
  readonly code: string | undefined;

  constructor(message?: string, options: ErrorOptions & { code?: string | undefined } = {}) {
    super(message, options);
    this.code = options.code;
    if (this.code !== undefined && (typeof this.code !== "string" || !/^[\w.-]{1,64}$/.test(this.code)))
      throw new TypeError(`a code has 1 to 64 ASCII letters, digits, _, - and ., not "${this.code}"`);
  }
}

/** Unwinds a handler at a wait, a deadlock or a broken rule. Catching it does not resume the run. */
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

/** A value was not written, since a field would be read as another value. */
export class LossyWrite extends TypeError {
  override readonly name = "LossyWrite";

  constructor(
    message: string,
    readonly field: string,
  ) {
    super(message);
  }
}

/** A counter would have left its range, and is unchanged. */
export class OutOfRange extends RangeError {
  override readonly name = "OutOfRange";
}
