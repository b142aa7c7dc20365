package io.smrcloud.testing;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.smrcloud.Refusal;
import io.smrcloud.conformance.Stub;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import tools.jackson.databind.JsonNode;

@Timeout(300)
class ServiceTest {
  @Test
  void testsControlTimeAndClientsAndSeeFaultsAndDifferences() {
    try (var service = Service.start(Stub.class)) {
      assertEquals("a b,\n,é", service.call("echo", "a b", "\n", "é"));
      assertEquals("zyx", service.submitBytes("xyz".getBytes(UTF_8)).reply());

      assertTrue(service.submit("take", "k", "1000").waits());
      service.call("after", "1000", "fail", "other");
      service.pass(Duration.ofSeconds(2));
      assertEquals(List.of("fail other"), service.parked().stream().map(Parked::command).toList());
      assertEquals(List.of(new Outcome("late", null)), service.woken());
      assertEquals(List.of(), service.woken());

      String caller = service.call("context").split(" ")[2];
      service.asClient(7);
      assertNotEquals(caller, service.call("context").split(" ")[2]);

      assertNotNull(service.submit("cheat", "k").fault());
      var difference = assertThrows(AssertionError.class, () -> service.call("pid"));
      assertTrue(difference.getMessage().contains("differ"), difference.getMessage());
    }
  }

  @Test
  void testsCallTypedCommandsAndReleaseOtherVersions() {
    record Price(String key, long euros) {}
    try (var service = Service.start(List.of(".build/stub", "releases"))) {
      service.invoke("set", new Price("a", 2), Void.class);
      var refusal = assertThrows(Refusal.class, () -> service.invoke("set", null, Void.class));
      assertTrue(refusal.getMessage().startsWith("argument `"), refusal.getMessage());
      assertThrows(Refusal.class, () -> service.release("mistyped"));
      service.release("2");
      assertEquals(200, service.invoke("show", null, JsonNode.class).at("/offers/a/cents").asInt());
    }
  }

  @Test
  void commandsThatInterfereSideBySideFailTheTest() {
    try (var service = Service.start(List.of(".build/stub"))) {
      var pause = List.of("pause", "a", "0");
      var together =
          assertThrows(AssertionError.class, () -> service.submitTogether(List.of(pause, pause)));
      assertTrue(together.getMessage().startsWith("lost update"), together.getMessage());
      service.interleave();
      var alone = assertThrows(AssertionError.class, () -> service.call("pause", "b", "0"));
      assertTrue(alone.getMessage().contains("items[b]"), alone.getMessage());
    }
  }

  @Test
  void testsSeeEachCommittedEventOnce() {
    try (var service = Service.start(List.of(".build/stub", "atomic"))) {
      var commands = List.of(List.of("do", "emit 1", "emit 2"), List.of("do", "emit 3", "refuse"));
      var replies = service.submitTogether(commands).stream().map(Outcome::reply).toList();
      assertEquals(List.of("ok", "error: refused"), replies);
      assertEquals(List.of(1, 2), service.events("events", Integer.class));
      assertEquals(List.of(), service.events("events", Integer.class));
    }
  }

  @Test
  void theClinicKeepsItsQueueThroughRestores() {
    try (var clinic = Service.start(List.of(".build/clinic"))) {
      assertEquals("error: no such slot", clinic.call("book", "mon", "Ann"));
      assertEquals("ok", clinic.call("create", "mon", "Lee"));
      assertEquals("mon Lee free\n", clinic.call("list"));
      assertEquals("ok", clinic.call("book", "mon", "Ann"));
      assertEquals("taken", clinic.call("book", "mon", "Bob"));
      assertTrue(clinic.submit("queue", "mon", "Bob").waits());
      clinic.restore();
      assertEquals("error: not booked by this patient", clinic.call("cancel", "mon", "Bob"));
      assertEquals("ok", clinic.call("cancel", "mon", "Ann"));
      assertEquals(List.of(new Outcome("booked with Lee", null)), clinic.woken());
    }
  }
}
