// Reads and changes single keys of a description. Its text stays as it was written until a key changes.

import { parse, stringify } from "smol-toml";

type Section = Record<string, unknown>;

export class Description {
  /** Undefined while the text is no TOML. */
  private readonly root: Section | undefined;

  constructor(readonly text: string) {
    try {
      this.root = parse(text.replace(/^\uFEFF/, ""));
    } catch {
      this.root = undefined;
    }
  }

  get isReadable() {
    return this.root !== undefined;
  }

  /** `path` is a key, or a section and a key with a dot between them. */
  get(path: string): unknown {
    return path
      .split(".")
      .reduce<unknown>((section, key) => (section as Section | undefined)?.[key], this.root);
  }

  word(path: string): string {
    const value = this.get(path);
    return typeof value === "string" || typeof value === "number" ? String(value) : "";
  }

  list(path: string): string[] {
    return [this.get(path) ?? []].flat().filter((item) => typeof item === "string");
  }

  /** An empty text or `undefined` removes its key. */
  with(changes: Record<string, unknown>): Description {
    const root = structuredClone(this.root ?? {});
    for (const [path, value] of Object.entries(changes)) {
      const [first = "", key] = path.split(".");
      const stated = value === "" ? undefined : value;
      root[first] = key ? { ...(root[first] as Section | undefined), [key]: stated } : stated;
    }
    return new Description(stringify(root));
  }
}
