package io.smrcloud.client;

import static java.lang.System.Logger.Level.WARNING;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.internal.Json;
import java.net.URI;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.node.ObjectNode;

/**
 * Handles the events of a consumer, in order and each at least once. The thread of {@link
 * Client#consume} renews the lease, and a further thread calls the handler.
 */
final class Worker {
  private static final System.Logger LOG = System.getLogger(Client.class.getName());
  // After this time without a renewal, another worker takes over.
  private static final long LEASE_MS = 6000;
  private static final long RENEW_EVERY_MS = LEASE_MS / 3;
  // The pause after a failure of the handler doubles between these.
  private static final long FIRST_PAUSE_MS = 50;
  private static final long MAX_PAUSE_MS = 300_000;
  // The service keeps no more.
  private static final int MAX_REASON_CHARS = 256;
  private static final int OK = 200;

  private final String id = UUID.randomUUID().toString();
  private final Transport transport;
  private final String stream;
  private final String consumer;
  private final int attempts;
  private final EventHandler handler;
  // True after a successful claim, until another worker is known to have the lease.
  private boolean mayHold;
  // A handler may clear the interrupt status, so the end of a lease has a flag too.
  private volatile boolean isHeld;

  /** Takes the URLs of stream and consumer. With 0 attempts, it repeats the handler for ever. */
  Worker(Transport transport, String stream, String consumer, int attempts, EventHandler handler) {
    this.transport = transport;
    this.stream = stream;
    this.consumer = stream + "/consumers/" + Client.escape(consumer);
    this.attempts = attempts;
    this.handler = handler;
  }

  void run() throws InterruptedException {
    try {
      while (true) {
        try {
          Lease lease = claim();
          mayHold = true;
          hold(lease);
        } catch (StreamException failure) {
          outlast(failure);
        }
      }
    } finally {
      release();
    }
  }

  /** If the service counts no attempts, each worker counts alone. */
  private record Lease(long epoch, String cursor, boolean countsAttempts) {}

  /** The failed attempts at one event, with the reason of the last one. */
  private record Failures(long count, String reason) {
    boolean reach(int limit) {
      return limit > 0 && count >= limit;
    }

    static Failures parse(JsonNode answer) {
      return new Failures(
          answer.required("failures").asLong(), answer.required("reason").asString());
    }
  }

  private void outlast(StreamException failure) throws InterruptedException {
    // After a restore or a correction, the cursor of the consumer still holds.
    if (failure.isLasting() && !failure.code().equals("diverged")) {
      throw failure;
    }
    if (failure.code().equals("held")) {
      mayHold = false;
    } else {
      LOG.log(
          WARNING, "{0}: the worker claims its lease again: {1}", consumer, failure.getMessage());
    }
    Thread.sleep(Client.MAX_PAUSE_MS);
  }

  /** Ends only by an exception, and only after the handler has returned. */
  private void hold(Lease lease) throws InterruptedException {
    var delivery = new FutureTask<>(() -> deliver(lease));
    var thread = new Thread(delivery, "smrcloud-worker");
    isHeld = true;
    thread.start();
    try {
      while (true) {
        await(delivery);
        if (claim().epoch() != lease.epoch()) {
          throw new StreamException(
              "lease_lost", "another worker or an operator has interrupted the lease", null);
        }
      }
    } catch (Error death) {
      // A release would withdraw the attempt.
      mayHold = !lease.countsAttempts();
      throw death;
    } finally {
      isHeld = false;
      stop(thread);
    }
  }

  /** Waits for the thread also after an interrupt, so that two handlers never run at once. */
  private static void stop(Thread thread) {
    thread.interrupt();
    boolean isInterrupted = false;
    while (thread.isAlive()) {
      try {
        thread.join();
      } catch (InterruptedException _) {
        isInterrupted = true;
      }
    }
    if (isInterrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /** Returns when the next renewal is due. */
  private static void await(FutureTask<Void> delivery) throws InterruptedException {
    try {
      delivery.get(RENEW_EVERY_MS, TimeUnit.MILLISECONDS);
    } catch (TimeoutException _) {
      return;
    } catch (ExecutionException ended) {
      if (ended.getCause() instanceof Error error) {
        throw error;
      }
      if (ended.getCause() instanceof RuntimeException failure) {
        throw failure;
      }
    }
    throw new InterruptedException("the thread of the handler was interrupted");
  }

  private Void deliver(Lease lease) throws InterruptedException {
    try (var events =
        new Subscription(transport, stream, lease.cursor(), Request.DEFAULT_DEADLINE)) {
      boolean mayRepeat = true;
      for (Event event : events) {
        ObjectNode request = request(lease, event);
        attempt(lease, event, mayRepeat)
            .ifPresent(reason -> request.put("aside", aside(event, reason)));
        post("acknowledge", request, LEASE_MS - RENEW_EVERY_MS, answer -> answer);
        requireHeld();
        mayRepeat = false;
      }
    }
    return null;
  }

  /** Returns the reason to set the event aside, unless it is handled. */
  private Optional<String> attempt(Lease lease, Event event, boolean mayRepeat)
      throws InterruptedException {
    if (event.isGap()) {
      return Optional.of("the replicas had different values for it");
    }
    long pauseMs = FIRST_PAUSE_MS;
    var failures = new Failures(0, "");
    for (boolean isAnnounced = mayRepeat; ; isAnnounced = true) {
      // An announced attempt counts even if it kills this process.
      if (isAnnounced) {
        failures = report(lease, request(lease, event)).orElse(failures);
        requireHeld();
      }
      if (failures.reach(attempts)) {
        return Optional.of(failures.reason());
      }
      try {
        handler.handle(event);
        return Optional.empty();
      } catch (SetAside aside) {
        return Optional.of(aside.getMessage());
      } catch (InterruptedException interrupt) {
        throw interrupt;
      } catch (Exception failure) {
        requireHeld();
        failures = new Failures(failures.count() + 1, failure.toString());
        if (failures.reach(attempts)) {
          return Optional.of(failures.reason());
        }
        LOG.log(WARNING, consumer + ": the handler failed at event " + event.number(), failure);
        report(lease, request(lease, event).put("failure", shortened(failures.reason())));
      }
      Thread.sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
    }
  }

  /** Returns the count of the service, if it keeps one. */
  private Optional<Failures> report(Lease lease, ObjectNode request) {
    return lease.countsAttempts()
        ? Optional.of(post("attempt", request, LEASE_MS - RENEW_EVERY_MS, Failures::parse))
        : Optional.empty();
  }

  /** Logs the reason, and shortens it. */
  private String aside(Event event, String reason) {
    LOG.log(WARNING, consumer + ": the worker sets event " + event.number() + " aside: " + reason);
    return shortened(reason);
  }

  /** UTF-8 replaces a lone surrogate, which a gateway refuses. */
  private static String shortened(String reason) {
    String start = reason.substring(0, Math.min(reason.length(), MAX_REASON_CHARS));
    return new String(start.getBytes(UTF_8), UTF_8);
  }

  private void requireHeld() throws InterruptedException {
    if (!isHeld) {
      throw new InterruptedException("the worker has left its lease");
    }
  }

  /** Lets another worker take over at once. */
  private void release() {
    try {
      if (mayHold) {
        post("claim", request().put("lease_ms", 0), RENEW_EVERY_MS, answer -> answer);
      }
    } catch (StreamException failure) {
      LOG.log(System.Logger.Level.DEBUG, consumer + ": the lease will expire", failure);
    }
  }

  /** Waits no longer than a lease lasts after its renewal is due. */
  private Lease claim() {
    return post(
        "claim",
        request().put("lease_ms", LEASE_MS),
        LEASE_MS - RENEW_EVERY_MS,
        lease ->
            new Lease(
                lease.required("epoch").asLong(),
                lease.required("cursor").asString(),
                lease.path("counts_attempts").asBoolean(false)));
  }

  private ObjectNode request(Lease lease, Event event) {
    return request().put("epoch", lease.epoch()).put("cursor", event.cursor());
  }

  private ObjectNode request() {
    return Json.MAPPER.createObjectNode().put("worker", id);
  }

  /**
   * Ignores interrupts, so a worker that stops still acknowledges the event that it has handled.
   */
  private <A> A post(String verb, ObjectNode body, long timeoutMs, Function<JsonNode, A> reader) {
    HttpRequest.Builder post =
        HttpRequest.newBuilder(URI.create(consumer + "/" + verb))
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString(body.toString()));
    var exchange = transport.send(post, HttpResponse.BodyHandlers.ofString(UTF_8));
    try {
      var response = exchange.copy().orTimeout(timeoutMs, TimeUnit.MILLISECONDS).join();
      if (response.statusCode() != OK) {
        throw StreamException.parse(response.body());
      }
      return reader.apply(Json.MAPPER.readTree(response.body()));
    } catch (CompletionException | JacksonException failure) {
      throw StreamException.broken(failure);
    } finally {
      exchange.cancel(true);
    }
  }
}
