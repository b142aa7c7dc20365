// State that follows the server, the address, and the user's actions.

import { createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";

import { ask, Failure, type Schema } from "./api";

const RETRY_MS = 2000;

/** A poll that takes longer shows as a lost connection. */
const POLL_TIMEOUT_MS = 6000;

const ROLES: Schema["Role"][] = ["view", "deploy", "own", "provider"];

export interface Loaded<T> {
  /** The last one. It stays while later requests fail. */
  value?: T;
  failure?: Failure | undefined;
  reload: () => void;
}

/** Reads a route, and again after each `everyMs` while the tab is visible. A `null` path reads nothing. */
export function useRoute<T>(path: string | null, everyMs?: number): Loaded<T> {
  const [state, setState] = useState<{ path?: string; value?: T; failure?: Failure }>({});
  const [round, setRound] = useState(0);
  useEffect(() => {
    if (path === null) return;
    const ended = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (isFirst: boolean) => {
      const began = Date.now();
      let pauseMs = everyMs;
      try {
        if (isFirst || !document.hidden) {
          const value = await ask<T>(path, { timeoutMs: everyMs ? POLL_TIMEOUT_MS : null });
          if (!ended.signal.aborted) setState({ path, value });
          dispatchEvent(new CustomEvent("contact"));
        }
      } catch (error) {
        const failure = Failure.of(error);
        if (!ended.signal.aborted)
          setState((last) => ({ ...(last.path === path ? last : {}), path, failure }));
        dispatchEvent(new CustomEvent("contact", { detail: failure }));
        if (failure.reason === "unavailable") pauseMs = RETRY_MS;
      }
      if (pauseMs && !ended.signal.aborted)
        timer = setTimeout(() => void poll(false), began + pauseMs - Date.now());
    };
    void poll(true);
    return () => {
      ended.abort();
      clearTimeout(timer);
    };
  }, [path, everyMs, round]);
  return { ...(state.path === path ? state : {}), reload: () => setRound((round) => round + 1) };
}

/** Work that the user starts, with its result or failure. */
export function useAction<T>() {
  const [state, setState] = useState<{ isBusy?: boolean; result?: T; failure?: Failure }>({});
  const run = (work: () => Promise<T>) => {
    setState({ isBusy: true });
    work().then(
      (result) => setState({ result }),
      (error: unknown) => setState({ failure: Failure.of(error) }),
    );
  };
  return { isBusy: false, ...state, run };
}

export function useEvent(name: string, listener: (event: Event) => void) {
  useEffect(() => {
    addEventListener(name, listener);
    return () => removeEventListener(name, listener);
  });
}

/** The value, once it has not changed for a moment. */
export function useSettled<T>(value: T, pauseMs = 250): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), pauseMs);
    return () => clearTimeout(timer);
  }, [value, pauseMs]);
  return settled;
}

export const Identity = createContext<Schema["Identity"] | undefined>(undefined);

export function useIdentity() {
  const identity = useContext(Identity);
  if (!identity) throw new Error("a page is shown only after the login");
  const may = (role: Schema["Role"]) => ROLES.indexOf(identity.token.role) >= ROLES.indexOf(role);
  return { ...identity, may, isLocal: !identity.customer, roles: ROLES.filter(may) };
}
