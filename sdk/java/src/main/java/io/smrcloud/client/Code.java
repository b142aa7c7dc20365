package io.smrcloud.client;

/** Why a call failed. */
public enum Code {
  /** The command ran, and the application replied with an error. */
  REFUSED,
  /** The request is malformed, or has a wrong argument. */
  INVALID,
  /** The request is not allowed, or lacks a valid token. */
  FORBIDDEN,
  /** The gateway has no such path, or the application no such verb. */
  NOT_FOUND,
  /** The command exceeds the size limit. */
  TOO_LARGE,
  /** The idempotency key belongs to another command. */
  KEY_REUSED,
  /** The application failed at the command. Its earlier writes stay. */
  FAULT,
  /** There was no room for the command, or the caller has exceeded a limit. It did not run. */
  BUSY,
  /** The deadline passed. The command did not run. */
  EXPIRED,
  /** No connection to the gateway was made. The command did not run. */
  UNREACHABLE,
  /** The command may have run. Also stands for codes of later gateways. */
  UNKNOWN;

  static Code named(String name) {
    return switch (name) {
      case "invalid" -> INVALID;
      case "forbidden", "unauthorized" -> FORBIDDEN;
      case "not_found" -> NOT_FOUND;
      case "too_large" -> TOO_LARGE;
      case "key_reused" -> KEY_REUSED;
      case "fault" -> FAULT;
      case "busy" -> BUSY;
      case "expired" -> EXPIRED;
      default -> UNKNOWN;
    };
  }
}
