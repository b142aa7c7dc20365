package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.math.BigDecimal;
import java.net.InetSocketAddress;
import java.net.URI;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(120)
class ClientTest {
  private static final Answer OK = new Answer(200, "{'reply_base64':'b2s=','later':1}");

  private final Queue<Answer> answers = new ConcurrentLinkedQueue<>();
  private final List<String> keys = new CopyOnWriteArrayList<>();
  private volatile String body;
  private HttpServer gateway;
  private Client client;

  @BeforeEach
  void startGateway() throws IOException {
    gateway = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    gateway.createContext("/v1/", this::answer);
    gateway.start();
    client = new Client(URI.create("http://127.0.0.1:" + gateway.getAddress().getPort() + "/"));
  }

  @AfterEach
  void stopGateway() {
    gateway.stop(0);
  }

  @Test
  void eachCallHasItsOwnKey() throws Exception {
    answers.addAll(List.of(OK, OK));
    client.call("list");
    assertEquals("ok", client.call("book", "mon 9"));
    assertEquals("{'words':['book','mon 9'],'deadline_ms':30000}", body);
    assertNotEquals(keys.get(0), keys.get(1));
  }

  record Pay(BigDecimal amount) {
    public boolean isFree() {
      return amount.signum() == 0;
    }
  }

  @Test
  void aNamedCallSendsOnlyComponentsAndKeepsNumbersExact() throws Exception {
    var pay = new Pay(new BigDecimal("98765432109876.54"));
    answers.add(new Answer(200, "{'amount':98765432109876.54}"));
    assertEquals(pay, client.invoke("pay/é", pay, Pay.class));
    assertEquals("{'amount':'98765432109876.54'}", body);
  }

  @Test
  void bytesAndProofsPassUnchanged() throws Exception {
    answers.add(new Answer(200, "{'reply_base64':'/w==','proof':{'slot':18446744073709551615}}"));
    Reply reply = client.call(Request.ofBytes(new byte[] {-1}).withProof().withIdempotencyKey("k"));
    assertEquals("{'command_base64':'/w==','proof':true,'deadline_ms':30000}", body);
    assertEquals(List.of("k"), keys);
    assertArrayEquals(new byte[] {-1}, reply.bytes());
    assertEquals("{\"slot\":18446744073709551615}", reply.proof().orElseThrow().json());
  }

  @Test
  void commandsAreRepeatedWithTheirKeyAfterBusy() throws Exception {
    answers.addAll(List.of(error(503, "busy"), error(503, "busy"), OK));
    assertEquals("ok", client.call("list"));
    assertEquals(Collections.nCopies(3, keys.get(0)), keys);
  }

  @Test
  void theDeadlineEndsTheRepeats() {
    answers.addAll(Collections.nCopies(10, error(503, "busy")));
    var request = Request.of("list").withDeadline(Duration.ofMillis(300));
    assertEquals(Code.BUSY, assertThrows(CallException.class, () -> client.call(request)).code());
  }

  @Test
  void commandsThatMayHaveRunAreNotRepeated() {
    answers.addAll(
        List.of(
            error(500, "fault"),
            error(504, "unknown"),
            error(500, "later"),
            new Answer(502, "<html>"),
            new Answer(200, "{}")));
    assertEquals(Code.FAULT, failure().code());
    while (!answers.isEmpty()) {
      assertEquals(Code.UNKNOWN, failure().code());
    }
    assertEquals(5, Set.copyOf(keys).size());
  }

  @Test
  void lostConnectionsAreUnknownAndNotRepeated() throws Exception {
    answers.add(OK);
    client.call("list");
    keys.clear();
    CallException lost = failure();
    assertEquals(Code.UNKNOWN, lost.code());
    assertEquals(List.of(lost.idempotencyKey()), keys);
  }

  @Test
  void stoppedGatewaysAreUnreachable() {
    gateway.stop(0);
    assertEquals(Code.UNREACHABLE, failure().code());
  }

  @Test
  void refusalsCarryTheirReason() {
    answers.add(new Answer(200, "{'reply_base64':'ZXJyb3I6IG5v','refused':true}"));
    assertEquals("no", assertThrows(RefusedException.class, () -> client.call("x")).getMessage());
  }

  private record Answer(int status, String body) {}

  private static Answer error(int status, String code) {
    return new Answer(status, "{'code':'" + code + "','error':'why'}");
  }

  private CallException failure() {
    return assertThrows(CallException.class, () -> client.call("list"));
  }

  /** Drops the connection if no answer is left. */
  private void answer(HttpExchange exchange) throws IOException {
    try (exchange) {
      keys.add(exchange.getRequestHeaders().getFirst("Idempotency-Key"));
      body = new String(exchange.getRequestBody().readAllBytes(), UTF_8).replace('"', '\'');
      Answer next = answers.poll();
      if (next != null) {
        exchange.sendResponseHeaders(next.status(), 0);
        exchange.getResponseBody().write(next.body().replace('\'', '"').getBytes(UTF_8));
      }
    }
  }
}
