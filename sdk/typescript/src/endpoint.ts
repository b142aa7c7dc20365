import http from "node:http";
import https from "node:https";

/** RFC 6750, section 2.1. */
const TOKEN = /^[\w.~+/-]+=*$/;
const LOOPBACK = /^((.+\.)?localhost|127(\.\d+){3}|\[::1\])$/;

/** A URL at a gateway, and the token that each request to it carries. */
export class Endpoint {
  readonly url: URL;
  readonly #token: string | undefined;

  private constructor(url: URL, token: string | undefined) {
    this.url = url;
    this.#token = token;
  }

  static of(gateway: string, token: string | undefined): Endpoint {
    if (!/^https?:\/\//.test(gateway)) throw new TypeError(`${gateway} must begin with http:// or https://`);
    const url = new URL(gateway.endsWith("/") ? gateway : `${gateway}/`);
    if (token !== undefined && !TOKEN.test(token.trim()))
      throw new TypeError("the token is empty or malformed; give only the JWT or API key, without `Bearer`");
    if (token && url.protocol !== "https:" && !LOOPBACK.test(url.hostname))
      throw new TypeError(`the token would reach ${url.hostname} unencrypted; use a URL with https://`);
    return new Endpoint(url, token?.trim());
  }

  at(reference: string): Endpoint {
    return new Endpoint(new URL(reference, this.url), this.#token);
  }

  request(options: http.RequestOptions): http.ClientRequest {
    const request = (this.url.protocol === "https:" ? https : http).request(this.url, options);
    return this.#token ? request.setHeader("Authorization", `Bearer ${this.#token}`) : request;
  }
}

/** The pause that the gateway asks for, or 0. */
export function readRetryAfterMs({ headers }: http.IncomingMessage): number {
  const seconds = headers["retry-after"] ?? "";
  return /^\d+$/.test(seconds) ? 1000 * Number(seconds) : 0;
}

/** Also holds for a certificate that is not trusted, since Node sends nothing before it has checked that. */
export function neverConnected(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.every(neverConnected);
  const { syscall, code = "" } = error as NodeJS.ErrnoException;
  return syscall === "connect" || syscall === "getaddrinfo" || /CERT(_|$)|^UNABLE_TO_VERIFY_/.test(code);
}
