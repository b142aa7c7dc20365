package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.annotation.JsonValue;
import java.math.BigDecimal;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

class IndexTest {
  record Address(@JsonProperty("town/city") String city) {}

  @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
  sealed interface Payer {}

  record Insurer(UUID id) implements Payer {}

  record Stay(
      Optional<Address> home,
      @JsonUnwrapped(prefix = "work-") Address work,
      Instant admitted,
      @JsonFormat(pattern = "yyyy/MM/dd HH:mm") Optional<LocalDateTime> seen,
      @JsonFormat(shape = JsonFormat.Shape.STRING) BigDecimal fee,
      @JsonFormat(shape = JsonFormat.Shape.NUMBER) DayOfWeek round,
      Map<String, Long> scores,
      OptionalInt bed,
      Payer payer,
      Duration length) {}

  record Money(@JsonValue BigDecimal amount) {}

  record Ticket(
      String title, String status, String slug, int rank, Instant opened, Money fee, Desk desk) {
    Ticket {
      slug = slug == null ? title.strip() : slug;
      status = status == null ? "open" : status;
      opened = opened == null ? Instant.EPOCH : opened;
    }
  }

  static final class Desk {
    public String floor = "ground";
  }

  record Mail(String address, long size, Optional<String> subject) {
    Mail {
      Objects.checkIndex(address.indexOf('@'), address.length());
    }
  }

  private final Application app = new Application("test");

  @Test
  void aQueryEncodesAValueAsItsFieldIsStored() {
    assertField("home.city", "Ulm", "/home/town~1city BYTES 'Ulm'");
    assertField("work-town/city", "Ulm", "/work-town~1city BYTES 'Ulm'");
    assertField("admitted", Instant.EPOCH, "/admitted TIME '1970-01-01T00:00:00Z'");
    assertField("seen", LocalDateTime.of(2027, 2, 3, 9, 30), "/seen BYTES '2027/02/03 09:30'");
    assertField("fee", 9, "/fee NUMBER '9'");
    assertField("round", DayOfWeek.TUESDAY, "/round BYTES 1");
    assertField("scores.pain", 2.5, "/scores/pain BYTES 2.5");
    assertField("bed", 7L, "/bed BYTES 7");
    assertField("payer.kind", "Insurer", "/payer/kind BYTES 'Insurer'");
    assertField("payer.id", new UUID(0, 1), "/payer/id BYTES '" + new UUID(0, 1) + "'");
  }

  @Test
  void aWrongFieldOrValueIsNamed() {
    Table<Stay> stays = app.table("stays", Stay.class);
    assertMistake("no field `citty`; it has [town/city]", () -> stays.index("by", "home.citty"));
    assertMistake("no field `name`; it has [id, kind]", () -> stays.index("by", "payer.name"));
    assertMistake("`home`: it is not stored as text", () -> stays.index("by", "home"));
    assertMistake("store a number", () -> stays.index("by", "length"));
    assertMistake("has no fields", () -> app.bytesTable("scans").index("by", "size"));
    Index<Stay> index = stays.index("by", "admitted");
    assertMistake("Instant, not java.lang.String", () -> index.where("2027"));
    assertMistake("fewer fields", () -> index.where(Instant.EPOCH).from(1));
    assertMistake("has no prefix", () -> index.where().prefix("2027"));
  }

  @Test
  void anIndexDeclaresWhatIsReadFromARowWithoutItsField() {
    assertDefaults(Ticket.class, "status", "0 \"open\" true");
    assertDefaults(Ticket.class, "rank", "0 0 true");
    assertDefaults(Ticket.class, "slug", "0  true");
    assertDefaults(Ticket.class, "opened", "0  true");
    assertDefaults(Ticket.class, "fee");
    assertDefaults(Ticket.class, "desk.floor", "1 \"ground\" false");
    assertDefaults(Stay.class, "bed");
    assertDefaults(Stay.class, "payer.id");
    assertDefaults(Mail.class, "address", "0  false");
    assertDefaults(Mail.class, "size", "0 0 true");
    assertDefaults(Mail.class, "subject");
  }

  @Test
  void aWrappedDecimalIsTextThatSortsAsANumber() {
    var fee = new IndexedField(JsonCodec.of(Ticket.class), "fee", "index");
    assertEquals(
        "NUMBER \"1.50\"", fee.order() + " " + fee.encode(new Money(new BigDecimal("1.50"))));
  }

  @Test
  void theDeclarationHasTheSchemaOfRows() {
    app.table("insurers", Insurer.class).index("by", "id");
    var declaration = app.program("").declaration();
    assertEquals(6, declaration.getVersion());
    assertTrue(declaration.getContainers(0).getRowSchema().contains("#/$defs/Insurer"));
  }

  @Test
  void theDeclarationHasTheGreatestAgeOfEvents() {
    app.stream("log", String.class).maxAge(Duration.ofMinutes(1));
    var declaration = app.program("").declaration();
    assertEquals(6, declaration.getVersion());
    assertEquals(60_000, declaration.getContainers(0).getStream().getAgeMsMax());
  }

  private static void assertField(String path, Object value, String expected) {
    var field = new IndexedField(JsonCodec.of(Stay.class), path, "index");
    String json = field.encode(value).replace('"', '\'');
    assertEquals(expected, field.pointer() + " " + field.order() + " " + json);
  }

  private static void assertDefaults(Class<?> type, String path, String... expected) {
    var row = JsonCodec.of(type);
    var found =
        Defaults.of(row, new IndexedField(row, path, "index")).stream()
            .map(each -> each.getDepth() + " " + each.getValue() + " " + each.getReplacesNull());
    assertEquals(List.of(expected), found.toList(), path);
  }

  private static void assertMistake(String expected, Executable mistake) {
    String message = assertThrows(IllegalArgumentException.class, mistake).getMessage();
    assertTrue(message.contains(expected), message);
  }
}
