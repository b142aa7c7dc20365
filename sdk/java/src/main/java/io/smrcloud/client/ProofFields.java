package io.smrcloud.client;

import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Reads the fields of a proof whose JSON may be wrong in any way. */
final class ProofFields {
  private static final int HASH_BYTES = 32;

  private final JsonNode document;

  ProofFields(String json) throws ProofException {
    try {
      document = JsonMapper.shared().readTree(json);
    } catch (JacksonException cause) {
      throw new ProofException("the proof is not JSON", cause);
    }
  }

  long u32(String name) throws ProofException {
    return unsigned(name, Integer.SIZE);
  }

  long u64(String name) throws ProofException {
    return unsigned(name, Long.SIZE);
  }

  byte[] bytes(String name) throws ProofException {
    return hex(name, document.path(name));
  }

  byte[] bytes(String name, int length) throws ProofException {
    return sized(name, bytes(name), length);
  }

  List<byte[]> hashes(String name) throws ProofException {
    if (!document.path(name).isArray()) {
      throw new ProofException(name + " is not a list");
    }
    List<byte[]> hashes = new ArrayList<>();
    for (JsonNode node : document.path(name)) {
      String element = name + "[" + hashes.size() + "]";
      hashes.add(sized(element, hex(element, node), HASH_BYTES));
    }
    return hashes;
  }

  private long unsigned(String name, int bits) throws ProofException {
    JsonNode node = document.path(name);
    if (node.isIntegralNumber()) {
      BigInteger number = node.bigIntegerValue();
      if (number.signum() >= 0 && number.bitLength() <= bits) {
        return number.longValue();
      }
    }
    throw new ProofException(name + " is not an integer of " + bits + " bits");
  }

  private static byte[] hex(String name, JsonNode node) throws ProofException {
    if (!node.isString()) {
      throw new ProofException(name + " is not a text");
    }
    try {
      return HexFormat.of().parseHex(node.stringValue());
    } catch (IllegalArgumentException cause) {
      throw new ProofException(name + " is not in hexadecimal digits", cause);
    }
  }

  private static byte[] sized(String name, byte[] bytes, int length) throws ProofException {
    if (bytes.length != length) {
      throw new ProofException(name + " has " + bytes.length + " bytes instead of " + length);
    }
    return bytes;
  }
}
