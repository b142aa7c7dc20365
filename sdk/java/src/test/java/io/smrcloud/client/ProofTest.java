package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.smrcloud.Refusal;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

class ProofTest {
  @TestFactory
  Stream<DynamicTest> eachProofOfTheKitGetsItsVerdict() {
    JsonNode cases = JsonMapper.shared().readTree(Path.of("../conformance/proofs.json"));
    assertFalse(cases.isEmpty());
    return DynamicTest.stream(
        cases.valueStream(), one -> one.get("name").asString(), ProofTest::check);
  }

  @Test
  void malformedDocumentsAreRefused() {
    for (String json : List.of("", "{", "null", "[]", "{\"outcome\":\"0\"}")) {
      assertThrows(ProofException.class, () -> new Proof(json).verify(new byte[32], new byte[48]));
    }
  }

  private static void check(JsonNode one) throws ProofException {
    var proof = new Proof(one.get("proof").toString());
    byte[] service = hex(one.get("service"));
    byte[] key = hex(one.get("service_key"));
    if (one.get("reply").isNull()) {
      assertThrows(ProofException.class, () -> proof.verify(service, key));
    } else if (one.has("refused")) {
      var refusal = assertThrows(Refusal.class, () -> proof.verify(service, key));
      assertArrayEquals(hex(one.get("reply")), ("error: " + refusal.getMessage()).getBytes(UTF_8));
      assertEquals(one.path("refusal_code").stringValueOpt(), refusal.code());
    } else {
      assertArrayEquals(hex(one.get("reply")), proof.verify(service, key));
    }
  }

  private static byte[] hex(JsonNode digits) {
    return HexFormat.of().parseHex(digits.asString());
  }
}
