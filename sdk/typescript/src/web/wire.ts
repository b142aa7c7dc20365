// Envelopes and their answers, as crates/replication/wire/src/web.rs defines them.

import { leafOf, type Path, sha256 } from "../block.js";
import { concat, digest, option, Reader, sized, u64, utf8, variant } from "./borsh.js";

/** Begins each command for the host of an application. */
export const MARK: Uint8Array = Uint8Array.of(0xff, ...utf8("smrcloud"), 0xff);

const SENDERS = { anonymous: 1, login: 2, apiKey: 3 };

export interface Sender {
  kind: keyof typeof SENDERS;
  publicKey: Uint8Array;
}

export interface Envelope {
  service: Uint8Array;
  sender: Sender;
  nonce: Uint8Array;
  notAfterMs: number;
  wantsProof: boolean;
  content: Uint8Array;
}

export interface Once {
  idempotencyKey: string;
  keptUntilMs: number;
  replaces: CommandId | undefined;
}

export type CommandId = [session: bigint, number: bigint];

export type Outcome = { answer: Uint8Array } | { fault: string };

export interface Bound {
  question: Uint8Array;
  outcome: Outcome;
  leaf: Uint8Array;
  proof: (Path & { signature: Uint8Array }) | undefined;
}

/** A user as the replicas know it. Handlers get the same as `ctx.user`. */
export interface User {
  readonly id: string;
  readonly roles: readonly string[];
  /** The claims of the token that `[web]` lists. */
  readonly claims: Readonly<Record<string, unknown>>;
}

export interface Standing {
  timeMs: number;
  user: User | undefined;
  untilMs: number | undefined;
}

export const content = {
  call: (command: Uint8Array, once?: Once) => variant(0, option(once && writeOnce(once)), sized(command)),
  status: () => variant(1),
  signIn: (token: string) => variant(2, sized(utf8(token))),
  signOut: () => variant(4),
};

export function named(verb: string, json: string): Uint8Array {
  return concat(MARK, utf8(`${verb}\n${json}`));
}

export function writeEnvelope({
  service,
  sender,
  nonce,
  notAfterMs,
  wantsProof,
  content,
}: Envelope): Uint8Array {
  const from = variant(SENDERS[sender.kind], sender.publicKey);
  return concat(service, from, nonce, u64(notAfterMs), Uint8Array.of(Number(wantsProof)), content);
}

/** The digest that the sender signs, and that the answer names. */
export function questionOf(envelope: Uint8Array): Uint8Array {
  return digest("SMRCLOUD-ENVELOPE-V1", envelope);
}

export function signInNonce(service: Uint8Array, { publicKey }: Sender): string {
  return digest("SMRCLOUD-SIGN-IN-V1", service, publicKey).toHex();
}

export function anonymousId({ publicKey }: Sender): string {
  return idOf(variant(0, publicKey)).slice(16).padStart(64, "0");
}

/** Reads an envelope of any sender that has a call without an idempotency key. */
export function readCall(from: Reader): { question: Uint8Array; command: Uint8Array } {
  const key = () => from.fixed(32);
  const [command, envelope] = from.spanned(() => {
    from.fixed(32); // The proof names the service.
    from.variant({ 0: () => undefined, 1: key, 2: key, 3: key });
    from.fixed(16 + 8 + 1); // nonce, not_after, wants_proof
    return from.variant({ 0: () => from.variant({ 0: () => from.sized() }) });
  });
  return { question: questionOf(envelope), command };
}

export function readBound(from: Reader): Bound {
  const question = from.fixed(32);
  const [outcome, encoded] = from.spanned(() =>
    from.variant<Outcome>({ 0: () => ({ answer: from.sized() }), 3: () => ({ fault: from.text() }) }),
  );
  const proof = from.variant({
    0: () => ({
      slot: from.fixed(8),
      index: from.fixed(4),
      count: from.fixed(4),
      siblings: from.list(() => from.fixed(32)),
      signature: from.fixed(96),
    }),
    1: () => void from.u64(),
  });
  return { question, outcome, leaf: leafOf(utf8("SMRCLOUD-BOUND-V1"), question, sha256(encoded)), proof };
}

export function readStanding(answer: Uint8Array): Standing {
  return Reader.all(answer, (from) => ({
    timeMs: Number(from.u64()),
    user: from.option(() => readUser(from)),
    untilMs: from.option(() => Number(from.u64())),
  }));
}

function readUser(from: Reader): User {
  const text = () => from.text();
  const [, identity] = from.spanned(() => from.variant({ 1: () => [text(), text()], 2: () => [text()] }));
  return { id: idOf(identity), roles: from.list(text), claims: JSON.parse(text()) as User["claims"] };
}

function idOf(identity: Uint8Array): string {
  return digest("SMRCLOUD-VISITOR-V1", identity).toHex();
}

function writeOnce({ idempotencyKey, keptUntilMs, replaces }: Once): Uint8Array {
  const key = digest("SMRCLOUD-IDEMPOTENCY-KEY-V1", utf8(idempotencyKey));
  return concat(key, option(u64(keptUntilMs)), option(replaces && concat(...replaces.map(u64))));
}
