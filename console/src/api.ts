// Requests to the server that has delivered this page. Their paths are relative, so a proxy may add a prefix.

import type { components } from "./generated/api";

export type Schema = components["schemas"];

/** Longer than a trial call, and than the ledger takes to fail. */
const TIMEOUT_MS = 20_000;

const TOKEN = "smrcloud-token";

/** The server has refused a request, or has not answered it. */
export class Failure extends Error {
  constructor(
    message: string,
    readonly reason: Schema["Reason"] = "unavailable",
    readonly problems: Schema["Problem"][] = [],
  ) {
    super(message);
  }

  static of(error: unknown): Failure {
    return error instanceof Failure
      ? error
      : new Failure(error instanceof Error ? error.message : String(error), "malformed");
  }
}

/** The token lasts as long as the tab. */
export const token = {
  get: () => sessionStorage.getItem(TOKEN),
  set(secret: string | null) {
    if (secret === null) sessionStorage.removeItem(TOKEN);
    else sessionStorage.setItem(TOKEN, secret);
    dispatchEvent(new Event("token"));
  },
};

/** The URL that `--at` takes. */
export const url = () => new URL(".", location.href).href.replace(/\/$/, "");

interface Options {
  method?: "POST" | "PUT" | "DELETE";
  body?: unknown;
  /** The request applies only to this version of its service. With `null`, the service must not exist. */
  version?: number | null | undefined;
  /** `null` is no limit. */
  timeoutMs?: number | null;
}

export async function ask<T = undefined>(path: string, options: Options = {}): Promise<T> {
  const response = await send(path, options);
  return (response.status === 204 ? undefined : await response.json()) as T;
}

export const operate = (name: string, verb: string, body?: unknown) =>
  ask<Schema["Operation"]>(`services/${encodeURIComponent(name)}/${verb}`, { method: "POST", body });

export async function send(
  path: string,
  { method, body, version, timeoutMs = TIMEOUT_MS }: Options,
): Promise<Response> {
  const headers = new Headers({ Authorization: `Bearer ${token.get() ?? ""}` });
  if (version === null) headers.set("If-None-Match", "*");
  else if (version !== undefined) headers.set("If-Match", `"${version}"`);
  const response = await fetch(`v1/${path}`, {
    method: method ?? "GET",
    headers,
    body: body === undefined ? null : JSON.stringify(body),
    signal: timeoutMs === null ? null : AbortSignal.timeout(timeoutMs),
  }).catch(() => {
    throw silence();
  });
  if (!response.ok) throw refusal(response.status, await response.text());
  return response;
}

/** `fetch` reports no progress of a request body. */
export function upload(file: Blob, onShare: (share: number) => void): Promise<Schema["Uploaded"]> {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("POST", "v1/uploads");
    request.setRequestHeader("Authorization", `Bearer ${token.get() ?? ""}`);
    request.upload.onprogress = ({ loaded, total }) => onShare(loaded / total);
    request.onerror = () => reject(silence());
    request.onload = () => {
      if (request.status === 200) resolve(JSON.parse(request.responseText) as Schema["Uploaded"]);
      else reject(refusal(request.status, request.responseText));
    };
    request.send(file);
  });
}

export function save(name: string, content: Blob | string) {
  const href = URL.createObjectURL(new Blob([content]));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

const silence = () => new Failure("the server does not answer");

function refusal(status: number, text: string): Failure {
  try {
    const { error, reason, problems } = JSON.parse(text) as Schema["Error"];
    return new Failure(error, reason, problems);
  } catch {
    return new Failure(
      `a proxy answers with the status ${status}`,
      status < 500 ? "malformed" : "unavailable",
    );
  }
}
