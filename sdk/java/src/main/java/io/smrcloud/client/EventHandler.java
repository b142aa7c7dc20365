package io.smrcloud.client;

/** Performs the effect of an event, for {@link Client#consume}. */
@FunctionalInterface
public interface EventHandler {
  /**
   * A return acknowledges the event, and a {@link SetAside} gives it up. After another exception,
   * the worker pauses and calls again. It interrupts the thread when it stops, or when another
   * worker may have taken over.
   */
  void handle(Event event) throws Exception;
}
