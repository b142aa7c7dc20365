package io.smrcloud.client;

import java.util.Objects;

/**
 * Thrown by an {@link EventHandler} to give up an event. The service keeps a copy of the event with
 * the reason, and the worker continues.
 */
public final class SetAside extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The service keeps the first 256 bytes of the reason. */
  public SetAside(String reason) {
    super(Objects.requireNonNull(reason));
  }
}
