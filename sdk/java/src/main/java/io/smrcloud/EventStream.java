package io.smrcloud;

import java.time.Duration;
import tools.jackson.databind.JavaType;

/** A sequence of events. Commands append to it, and clients subscribe to it or consume it. */
public final class EventStream<V> {
  private final Application app;
  private final int container;
  private final JavaType type;
  private final Codec<V> codec;

  EventStream(Application app, int container, JavaType type, Codec<V> codec) {
    this.app = app;
    this.container = container;
    this.type = type;
    this.codec = codec;
  }

  /** Lets clients subscribe and consume. */
  public EventStream<V> readable() {
    options().setReadable(true);
    return this;
  }

  /**
   * Lets visitors from the web subscribe, and makes the stream readable.
   *
   * @throws IllegalArgumentException if the type of the events has no schema for generated clients
   */
  public EventStream<V> allow(Allow visitors) {
    options().setEventSchema(app.schemas().of(type).toString()).setAllow(visitors.declared());
    return this;
  }

  /** Also keeps each event until the stream has a consumer. Needs {@link #readable}. */
  public EventStream<V> untilAcknowledged() {
    options().setUntilAcknowledged(true);
    return this;
  }

  /**
   * Lets {@link #maxBytes} and {@link #maxAge} drop events that a consumer has not acknowledged.
   * Otherwise they stay, and a command that appends is refused while they fill the stream.
   */
  public EventStream<V> dropsUnacknowledged() {
    options().setDropsUnacknowledged(true);
    return this;
  }

  /** Limits the events that the stream keeps, to at least 1,024 bytes. The default is 16 MiB. */
  public EventStream<V> maxBytes(long bytes) {
    if (bytes < 0) {
      throw new IllegalArgumentException("the limit of " + bytes + " bytes is negative");
    }
    options().setBytesMax(bytes);
    return this;
  }

  /** Drops older events, unless they wait for an acknowledgement. At least one second. */
  public EventStream<V> maxAge(Duration age) {
    options().setAgeMsMax(Wire.millis(age));
    return this;
  }

  /** Adds an event of at most 256 KiB, together with the writes of the command or not at all. */
  public void append(Context ctx, V value) {
    ctx.run().collect(Wire.on(container).setAppend(codec.encode(value)));
  }

  private io.smrcloud.proto.Stream.Builder options() {
    return app.editable().getContainersBuilder(container).getStreamBuilder();
  }
}
