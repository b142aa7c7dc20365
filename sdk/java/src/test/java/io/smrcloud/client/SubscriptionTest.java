package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class SubscriptionTest {
  private static final String EVENT = "{'number':1,'cursor':'1','key':'k','time_ms':2,'value':%s}";

  private final List<String> posts = new CopyOnWriteArrayList<>();
  private HttpServer gateway;
  private URI url;

  @BeforeEach
  void startGateway() throws IOException {
    gateway = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    gateway.createContext("/", this::answer);
    gateway.start();
    url = URI.create("http://127.0.0.1:" + gateway.getAddress().getPort());
  }

  @AfterEach
  void stopGateway() {
    gateway.stop(0);
  }

  @Test
  void aValueKeepsItsText() {
    for (String value : List.of("1.10", "-1e400", "null", "true", "'ü}'", "[{'value':1}]")) {
      assertEquals(json(value), Event.parse(json(EVENT.formatted(value))).json());
    }
  }

  @Test
  void silenceBreaksAConnection() throws Exception {
    try (var source = new EventSource(new Transport(HttpClient.newHttpClient()), url)) {
      source.next(Duration.ofMinutes(1));
      source.next(Duration.ofMinutes(1));
      var failure = assertThrows(StreamException.class, () -> source.next(Duration.ofMillis(1)));
      assertInstanceOf(TimeoutException.class, failure.getCause());
    }
  }

  @Test
  @Timeout(40) // Less than the silence that would also end the wait.
  void aCloseOrAnInterruptEndsTheWaitForAnEvent() throws Exception {
    Thread reader = Thread.currentThread();
    for (boolean interrupts : List.of(false, true)) {
      try (var subscription = new Client(url).subscribe("s")) {
        var events = subscription.iterator();
        assertEquals(7, events.next().as(Integer.class));
        Runnable stop = interrupts ? reader::interrupt : subscription::close;
        new Thread(() -> whenWaiting(reader, stop)).start();
        assertFalse(events.hasNext());
        assertEquals(interrupts, Thread.interrupted());
      }
    }
  }

  @Test
  void aWorkerThatStopsWaitsForItsHandlerAndAcknowledges() {
    Thread worker = Thread.currentThread();
    EventHandler handler =
        event -> {
          worker.interrupt();
          assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
        };
    assertThrows(InterruptedException.class, () -> new Client(url).consume("s", "c", handler));
    assertTrue(posts.get(posts.size() - 2).contains(json("'cursor':'1'")), posts::toString);
    assertTrue(posts.get(posts.size() - 1).contains(json("'lease_ms':0")), posts::toString);
  }

  private static void whenWaiting(Thread thread, Runnable action) {
    while (thread.getState() != Thread.State.TIMED_WAITING) {
      Thread.yield();
    }
    action.run();
  }

  /** Grants each lease, and leaves each subscription open after one event. */
  private void answer(HttpExchange exchange) throws IOException {
    String request = new String(exchange.getRequestBody().readAllBytes(), UTF_8);
    exchange.sendResponseHeaders(200, 0);
    var body = exchange.getResponseBody();
    if (request.isEmpty()) {
      body.write(json("event: open\n\ndata: " + EVENT.formatted(7) + "\n\n").getBytes(UTF_8));
      body.flush();
    } else {
      posts.add(request);
      body.write(json("{'epoch':1,'cursor':'0'}").getBytes(UTF_8));
      body.close();
    }
  }

  private static String json(String text) {
    return text.replace('\'', '"');
  }
}
