package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import tools.jackson.core.JacksonException;

class JsonCodecTest {
  private record Visit(String patient, double fee, Instant at) {}

  private final Codec<Visit> codec = JsonCodec.of(Visit.class);

  @Test
  void nullComponentsAreWritten() {
    assertEquals(
        "{\"patient\":null,\"fee\":1.5,\"at\":\"1970-01-01T00:00:00Z\"}",
        codec.encode(new Visit(null, 1.5, Instant.EPOCH)).toStringUtf8());
  }

  @Test
  void valuesOfOtherVersionsAreRead() {
    assertEquals(
        new Visit("Ann", 0, null), codec.decode(Wire.text("{\"patient\":\"Ann\",\"room\":1}")));
  }

  @Test
  void fractionsAreNotCutToIntegers() {
    assertThrows(JacksonException.class, () -> JsonCodec.of(Long.class).decode(Wire.text("1.5")));
  }

  @Test
  void longKeysAreReadAgain() {
    Codec<Object> any = JsonCodec.of(Object.class);
    var value = Map.of("k".repeat(200_000), 1);
    assertEquals(value, any.decode(any.encode(value)));
  }

  @Test
  void numbersThatAreNotFiniteAreRefusedButTheirNamesAreNot() {
    for (double fee : List.of(Double.NaN, Double.NEGATIVE_INFINITY)) {
      assertThrows(IllegalArgumentException.class, () -> codec.encode(new Visit("", fee, null)));
    }
    var visit = new Visit("NaN 🙂", 1, null);
    assertEquals(visit, codec.decode(codec.encode(visit)));
  }
}
