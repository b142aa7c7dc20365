package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.internal.Json;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Deque;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;

/** Calls a service through {@code smrcloud gateway}. Threads may share one client. */
public final class Client {
  static final long FIRST_PAUSE_MS = 20;
  static final long MAX_PAUSE_MS = 1000;
  static final double MAX_JITTER = 1.25;
  // An attempt with less time would likely end as UNKNOWN.
  static final Duration MIN_ATTEMPT = Duration.ofMillis(100);
  // The gateway's answer at the deadline says whether the command ran, so it is worth a wait.
  private static final Duration GRACE = Duration.ofSeconds(5);
  private static final int MAX_BODY_BYTES = 2 << 20;
  private static final int OK = 200;
  private static final String RECEIPT = "Idempotency-Receipt";

  private final URI gateway;
  private final Transport transport;
  // Of answers under keys that this client has made up. Each request returns the latest one.
  private final Deque<String> receipts = new ConcurrentLinkedDeque<>();

  /** A client of the gateway at an address such as {@code http://127.0.0.1:8080}, without proxy. */
  public Client(URI gateway) {
    this(
        gateway,
        HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(HttpClient.Builder.NO_PROXY)
            .connectTimeout(GRACE)
            .build());
  }

  /** A client with the caller's settings for TLS and proxies. */
  public Client(URI gateway, HttpClient http) {
    this(gateway, new Transport(http));
  }

  private Client(URI gateway, Transport transport) {
    this.transport = transport;
    this.gateway = URI.create(gateway.toString().replaceFirst("/+$", ""));
  }

  /**
   * A client that shares these connections, and sends a user's access token or an API key. A public
   * gateway serves {@link #invoke} and {@link #subscribe}.
   *
   * @throws IllegalArgumentException if the token is malformed, or would leave this machine without
   *     https
   */
  public Client withToken(String token) {
    return new Client(gateway, transport.withToken(gateway, token));
  }

  /** Calls a verb with its arguments, and returns the reply as text. */
  public String call(String... words) throws CallException, InterruptedException {
    return call(Request.of(words)).text();
  }

  /**
   * Sends a request. Repeats it while the gateway is busy, not before its {@code Retry-After}, and
   * until the deadline. Never repeats it after a lost connection: the next gateway may have another
   * client key.
   *
   * @throws RefusedException if the application refuses the command
   * @throws CallException if there is no reply
   * @throws InterruptedException if the thread is interrupted; the command may have run
   */
  public Reply call(Request request) throws CallException, InterruptedException {
    String key = request.idempotencyKey().orElseGet(() -> UUID.randomUUID().toString());
    long begin = System.nanoTime();
    Duration left = request.deadline();
    for (long pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
      double retryAfterMs = 0;
      Optional<String> receipt = Optional.empty();
      try {
        HttpResponse<byte[]> response = post(request, key, left);
        retryAfterMs = retryAfterMs(response.headers());
        if (request.idempotencyKey().isEmpty()) {
          receipt = response.headers().firstValue(RECEIPT);
        }
        Reply reply = read(request, response, key);
        receipt.ifPresent(receipts::push);
        return reply;
      } catch (RefusedException refusal) {
        receipt.ifPresent(receipts::push);
        throw refusal;
      } catch (CallException failure) {
        double jitter = ThreadLocalRandom.current().nextDouble(1, MAX_JITTER);
        long waitMs = (long) (Math.max(pauseMs, retryAfterMs) * jitter);
        left = request.deadline().minusNanos(System.nanoTime() - begin).minusMillis(waitMs);
        if (failure.code() != Code.BUSY || left.compareTo(MIN_ATTEMPT) < 0) {
          throw failure;
        }
        Thread.sleep(waitMs);
      }
    }
  }

  /**
   * Calls a verb with a record or map of named arguments, or null, and returns its result. A wrong
   * argument is {@link Code#INVALID}, and an unknown verb {@link Code#NOT_FOUND}. For options and
   * generic results, use {@link Request#named} and {@link Reply#as}.
   */
  public <R> R invoke(String verb, Object arguments, Class<R> result)
      throws CallException, InterruptedException {
    return call(Request.named(verb, arguments)).as(result);
  }

  /**
   * Subscribes to a readable stream. Returns once it is connected, so the subscription has the
   * events of all later commands.
   *
   * @throws StreamException after a lasting failure, or after 30 s without a connection
   */
  public Subscription subscribe(String stream) throws InterruptedException {
    return subscribe(stream, Subscription.NEWEST);
  }

  /** Subscribes from {@link Subscription#OLDEST}, or from the cursor of the caller's last event. */
  public Subscription subscribe(String stream, String from) throws InterruptedException {
    return subscribe(stream, from, Request.DEFAULT_DEADLINE);
  }

  /** Subscribes with another limit for the time without a connection. */
  public Subscription subscribe(String stream, String from, Duration deadline)
      throws InterruptedException {
    return new Subscription(transport, urlOf(stream), from, deadline);
  }

  /**
   * Calls the handler for the events of a consumer, in order and each at least once, on a thread of
   * its own. The service keeps the consumer's cursor, and a new consumer begins with the oldest
   * event. Of several workers, the one with the lease gets the events. A gap is set aside.
   *
   * <p>It ends only by an exception. It waits for the handler then, and releases the lease.
   *
   * @throws InterruptedException if the thread is interrupted, which is the way to stop it
   * @throws StreamException after a lasting failure other than {@code diverged}
   */
  public void consume(String stream, String consumer, EventHandler handler)
      throws InterruptedException {
    new Worker(transport, urlOf(stream), consumer, 0, handler).run();
  }

  /** Consumes, and sets an event aside after so many failures of the handler. */
  public void consume(String stream, String consumer, int attempts, EventHandler handler)
      throws InterruptedException {
    if (attempts < 1) {
      throw new IllegalArgumentException("an event needs at least 1 attempt, not " + attempts);
    }
    new Worker(transport, urlOf(stream), consumer, attempts, handler).run();
  }

  static double retryAfterMs(HttpHeaders headers) {
    String seconds = headers.firstValue("Retry-After").orElse("");
    return seconds.matches("[0-9]+") ? 1000 * Double.parseDouble(seconds) : 0;
  }

  /** Text as one part of a URL. */
  static String escape(String text) {
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }

  private String urlOf(String stream) {
    return gateway + "/v1/streams/" + escape(stream);
  }

  private HttpResponse<byte[]> post(Request request, String key, Duration left)
      throws CallException, InterruptedException {
    byte[] body = request.body(left);
    if (body.length > MAX_BODY_BYTES) {
      String message =
          "the call takes "
              + body.length
              + " bytes, and a gateway accepts at most "
              + MAX_BODY_BYTES;
      throw new CallException(Code.TOO_LARGE, message, key, null);
    }
    var upload = new Upload(body);
    HttpRequest.Builder post =
        HttpRequest.newBuilder(URI.create(gateway + request.path(left)))
            .header("Content-Type", "application/json")
            .header("Idempotency-Key", key)
            .POST(upload.publisher());
    Optional.ofNullable(receipts.poll()).ifPresent(receipt -> post.header(RECEIPT, receipt));
    // HttpRequest.timeout would not cover the body of the response.
    var response = transport.send(post, HttpResponse.BodyHandlers.ofByteArray());
    try {
      return response.get(left.plus(GRACE).toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException failure) {
      if (upload.isCutShort()) {
        // HttpClient drops an answer that precedes a failed write. A gateway answers early when it
        // is busy.
        String message = gateway + " closed the connection before it had read the call";
        throw new CallException(Code.BUSY, message, key, failure.getCause());
      }
      throw unanswered(failure.getCause(), key);
    } catch (TimeoutException failure) {
      throw unanswered(failure, key);
    } finally {
      response.cancel(true);
    }
  }

  private CallException unanswered(Throwable cause, String key) {
    if (Transport.neverConnected(cause)) {
      String message = "cannot connect to " + gateway + "; " + Transport.advice(cause);
      return new CallException(Code.UNREACHABLE, message, key, cause);
    }
    String message = "no valid answer from " + gateway + "; the command may have run";
    return new CallException(Code.UNKNOWN, message, key, cause);
  }

  private Reply read(Request request, HttpResponse<byte[]> response, String key)
      throws CallException {
    try {
      JsonNode body = Json.MAPPER.readValue(response.body(), JsonNode.class);
      if (response.statusCode() != OK) {
        throw failure(body, key);
      }
      if (request.isNamed()) {
        return new Reply(response.body());
      }
      var reply = new Reply(body);
      if (body.path("refused").asBoolean(false)) {
        throw new RefusedException(reply, refusalCode(body), key);
      }
      return reply;
    } catch (JacksonException | IllegalArgumentException malformed) {
      throw unanswered(malformed, key);
    }
  }

  private static CallException failure(JsonNode body, String key) {
    String code = body.required("code").asString();
    String message = body.required("error").asString();
    return code.equals("refused")
        ? new RefusedException(
            new Reply(("error: " + message).getBytes(UTF_8)), refusalCode(body), key)
        : new CallException(code, message, key);
  }

  private static String refusalCode(JsonNode body) {
    return body.path("refusal_code").stringValue(null);
  }
}
