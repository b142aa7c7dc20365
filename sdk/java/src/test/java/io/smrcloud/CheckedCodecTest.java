package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.Collection;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;

class CheckedCodecTest {
  @JsonIgnoreProperties("listed")
  static class Account {
    public String name;
    private int balance;
    private transient int cache;
    private int listed;
    private int hidden;

    static Account of(String name, int balance) {
      var account = new Account();
      account.name = name;
      account.balance = balance;
      account.cache = account.listed = account.hidden = 1;
      return account;
    }

    @JsonIgnore
    public int getHidden() {
      return hidden;
    }
  }

  static class Savings extends Account {}

  interface Payment {}

  record Refund(long cents) implements Payment {}

  record Bank(Set<Account> accounts, Map<String, Object> notes, Payment last) {}

  record Card(String pin) {
    @Override
    public String pin() {
      return "***";
    }
  }

  record Visit(
      ZonedDateTime at,
      OffsetDateTime paid,
      BigDecimal fee,
      double rate,
      byte[] scan,
      Optional<String> note,
      @JsonIgnore String cached) {}

  record Day(@JsonFormat(pattern = "yyyyMMdd") Date date) {}

  @Test
  void writesNameTheFieldThatWouldChange() {
    assertRefused("`accounts[].balance`", new Bank(Set.of(Account.of("a", 5)), null, null));
    assertRefused("`accounts[]` has the class", new Bank(Set.of(new Savings()), null, null));
    assertRefused("`notes[]` has the class java.lang.Long", new Bank(null, Map.of("a", 1L), null));
    assertRefused("\"last\"", new Bank(null, null, new Refund(5)));
    assertRefused("`pin`", new Card("4711"));
  }

  @Test
  void writesAcceptExclusionsAndKeepZones() {
    var accounts = Set.of(Account.of("a", 0), Account.of("b", 0), Account.of("c", 0));
    codec(Bank.class).encode(new Bank(accounts, Map.of("a", List.of(1, 0.5)), null));
    for (String zone : List.of("Europe/Berlin", "UTC", "Z", "+02:00")) {
      var at = Instant.EPOCH.atZone(ZoneId.of(zone));
      var fee = new BigDecimal("1E+2");
      codec(Visit.class)
          .encode(new Visit(at, at.toOffsetDateTime(), fee, -0.0, new byte[1], null, "x"));
    }
  }

  @Test
  void writesAcceptAnyCollectionAndPatternsWithZones() {
    record Tags(Collection<String> all) {}

    record Meeting(@JsonFormat(pattern = "yyyy-MM-dd HH:mm VV") ZonedDateTime at) {}

    codec(Tags.class).encode(new Tags(Set.of("a")));
    codec(Meeting.class).encode(new Meeting(Instant.EPOCH.atZone(ZoneId.of("Europe/Berlin"))));
    assertRefused("`notes[]` has the class", new Bank(null, Map.of("a", Set.of(1)), null));
  }

  @Test
  void fieldsOfAnOpenPackageOfTheJdkAreNotCompared() throws Exception {
    assertEquals(List.of(), new StoredFields().get(Class.forName("sun.misc.Signal")));
  }

  @Test
  void digitsAreNoTimeIn1970() {
    var digits = Wire.text("\"20270203\"");
    for (var type :
        List.of(
            Instant.class,
            OffsetDateTime.class,
            ZonedDateTime.class,
            Date.class,
            LocalDate.class)) {
      assertThrows(RuntimeException.class, () -> codec(type).decode(digits), type.getName());
    }
    codec(Day.class).decode(Wire.text("{\"date\":\"20270203\"}"));
  }

  private void assertRefused(String part, Object value) {
    var codec = codec(value.getClass());
    var refusal = assertThrows(IllegalArgumentException.class, () -> codec.encode(value));
    assertTrue(refusal.getMessage().contains(part), refusal.getMessage());
  }

  private static Codec<Object> codec(Class<?> type) {
    return new CheckedCodec<>("rows", new JsonCodec<>(type));
  }
}
