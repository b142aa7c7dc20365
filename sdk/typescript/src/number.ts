const JSON_NUMBER = /^(-?(?:0|[1-9]\d*))(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** A JSON number with all its digits. For arithmetic, convert it, or give `text` to a library of decimals. */
export class ExactNumber {
  /** After a read from the replica, it has no exponent and no needless zeros. */
  readonly text: string;

  constructor(value: string | bigint | number) {
    this.text = String(value);
    if (!JSON_NUMBER.test(this.text))
      throw new TypeError("an ExactNumber needs a JSON number, such as -10.5");
  }

  /** Throws a `RangeError` if a `number` cannot hold it. */
  toNumber(): number {
    if (!fitsNumber(this.text)) throw new RangeError("a number cannot hold this ExactNumber");
    return Number(this.text);
  }

  /** Throws a `RangeError` if it has a fraction. */
  toBigInt(): bigint {
    const [, whole = "", fraction = "", exponent = "0"] = JSON_NUMBER.exec(this.text) ?? [];
    const digits = BigInt(whole + fraction);
    const shift = BigInt(exponent) - BigInt(fraction.length);
    if (shift >= 0n) return digits * 10n ** shift;
    if (digits % 10n ** -shift !== 0n) throw new RangeError("this ExactNumber is not an integer");
    return digits / 10n ** -shift;
  }

  toString(): string {
    return this.text;
  }

  /** `JSON.stringify` writes it as a string. */
  toJSON(): string {
    return this.text;
  }
}

/** As `JSON.parse`, but `read` makes each number from its text. */
export function parseExactly(json: string, read = (text: string): unknown => new ExactNumber(text)): unknown {
  return JSON.parse(json, (_, value: unknown, context?: { source?: string }) =>
    typeof value === "number" ? read(context?.source ?? "") : value,
  );
}

/** Whether the nearest `number` would be written with the same value. */
export function fitsNumber(text: string): boolean {
  const value = Number(text);
  if (String(value) === text) return true;
  if (!Number.isFinite(value)) return false;
  const [stored, shortest] = [significantDigits(text), significantDigits(String(value))];
  if (stored === shortest) return true;
  // A float can lie halfway between two shortest forms. Node writes the even one, and a stored
  // row may have the larger.
  return value !== 0 && stored === significantDigits(value.toPrecision(shortest.length));
}

function significantDigits(text: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(text.replace(/[eE].*|\./g, ""))?.[0] ?? "";
}
