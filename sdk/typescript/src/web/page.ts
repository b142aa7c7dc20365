// The sign-in of a page: by a redirect at first, and in a hidden frame before each login ends.

import { CallError } from "./errors.js";
import { begin, finish, type Flow, inFrame, type Provider, type Request } from "./openid.js";
import { isLoginOf, type Login, nameOf, type Session } from "./session.js";
import type { Signer } from "./signer.js";
import { inIndexedDb, type Store } from "./store.js";
import { pause } from "./time.js";

/** Most sign-ins that are open at once, in several tabs or abandoned. */
const DEPARTURES_MAX = 8;
/** The parts of a login's time after which a renewal is attempted. */
const RENEWALS = [0.7, 0.8, 0.9];
/** Timers stop while a machine sleeps, so the clock is read this often. */
const TICK_MS = 1000;

interface Departure {
  flow: Flow;
  signer: Signer;
  request: Request;
  /** The address of the page, which it gets back. */
  from: string;
}

export class PageSignIn {
  readonly #departures: Store<Departure[]>;

  constructor(
    readonly session: Session,
    readonly provider: Provider,
  ) {
    this.#departures = inIndexedDb(`${nameOf(session.exchange)}/departures`, []);
  }

  async depart(request: Request): Promise<void> {
    const { signer, nonce } = await this.session.candidate();
    const flow = await begin(this.provider, request, nonce);
    const departure = { flow, signer, request, from: location.href };
    await this.#departures.update((open) => [departure, ...open].slice(0, DEPARTURES_MAX));
    location.assign(flow.url);
  }

  /** Completes a sign-in, if the address has the response to one that this browser has begun. */
  async arrive(): Promise<void> {
    const response = new URLSearchParams(location.search);
    const departure = response.has("state") && (await this.#take(response.get("state")));
    if (!departure) return;
    const { flow, signer, request, from } = departure;
    history.replaceState(history.state, "", from);
    await this.session.adopt({
      ...(await this.session.obtain(signer, await finish(flow, response))),
      request,
    });
  }

  async keepSignedIn(signal: AbortSignal): Promise<void> {
    for (let attemptedMs = 0; ;) {
      await pause(TICK_MS, signal);
      if (signal.aborted) return;
      const { login } = this.session;
      if (!login) continue;
      const [{ sinceMs, untilMs }, nowMs] = [login, Date.now()];
      const times = RENEWALS.map((part) => sinceMs + part * (untilMs - sinceMs));
      if (nowMs >= untilMs) {
        await this.session.reload();
      } else if (times.some((dueMs) => attemptedMs < dueMs && dueMs <= nowMs)) {
        attemptedMs = nowMs;
        await navigator.locks.request(nameOf(this.session.exchange), () => this.#renew(login));
      }
    }
  }

  /** The previous login expires by itself, since calls with its key may be under way. */
  async #renew({ signer: previous, user, request }: Login): Promise<void> {
    await this.session.reload();
    if (!request || !isLoginOf(previous, this.session.login)) return;
    try {
      const { signer, nonce } = await this.session.candidate();
      const flow = await begin(
        this.provider,
        { ...request, parameters: { ...request.parameters, prompt: "none" } },
        nonce,
      );
      const login = await this.session.obtain(signer, await finish(flow, await inFrame(flow)));
      if (login.user.id === user.id) await this.session.replace(previous, { ...login, request });
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      console.warn(`smrcloud: the login was not renewed: ${error.message}`);
    }
  }

  async #take(state: string | null): Promise<Departure | undefined> {
    let taken: Departure | undefined;
    await this.#departures.update((open) => {
      taken = open.find(({ flow }) => flow.state === state);
      return open.filter((departure) => departure !== taken);
    });
    return taken;
  }
}
