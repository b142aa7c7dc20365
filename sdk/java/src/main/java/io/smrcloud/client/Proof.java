package io.smrcloud.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.Refusal;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.Iterator;

/**
 * The service's signature over a reply. It names the client, session and number of the command, but
 * not its text.
 *
 * @param json the document that examples/verify_reply.py describes; untrusted until verified
 */
public record Proof(String json) {
  private static final byte[] DOMAIN = "SMRCLOUD-REPLY-V1".getBytes(UTF_8);
  private static final byte[] LEAF = {0};
  private static final byte[] INNER = {1};
  private static final byte ANSWER = 0;
  private static final String REFUSAL = "error: ";
  // In ISO 8859-1, which has a character for each byte.
  private static final String BEFORE_CODE = Character.toString(0xff);
  private static final String RESULT_MARK = BEFORE_CODE + "result" + BEFORE_CODE;
  private static final int ID_BYTES = 32;
  private static final int KEY_BYTES = 48;
  private static final int SIGNATURE_BYTES = 96;

  /**
   * Returns the result that the service signed. Needs {@code org.bouncycastle:bcprov-jdk18on}.
   *
   * @param service 32 bytes from the caller's own descriptor, never from the proof
   * @param serviceKey 48 bytes from the same descriptor
   * @throws Refusal if the service signed a refusal
   */
  public byte[] verify(byte[] service, byte[] serviceKey) throws ProofException {
    if (service.length != ID_BYTES || serviceKey.length != KEY_BYTES) {
      throw new ProofException("a service has 32 bytes, and its key 48");
    }
    var fields = new ProofFields(json);
    byte[] outcome = fields.bytes("outcome");
    byte[] leaf =
        sha256(
            LEAF,
            fields.bytes("client", ID_BYTES),
            u64(fields.u64("session")),
            u64(fields.u64("number")),
            sha256(outcome));
    byte[] statement =
        sha256(
            DOMAIN, service, u64(fields.u64("slot")), root(leaf, fields), u32(fields.u32("count")));
    Bls.verify(serviceKey, statement, fields.bytes("signature", SIGNATURE_BYTES));
    return result(answer(outcome));
  }

  /** The last node of a level moves up unchanged if it has no neighbour. */
  private static byte[] root(byte[] leaf, ProofFields fields) throws ProofException {
    long index = fields.u32("index");
    long count = fields.u32("count");
    if (index >= count) {
      throw new ProofException("index " + index + " is not among " + count + " replies");
    }
    Iterator<byte[]> siblings = fields.hashes("siblings").iterator();
    byte[] node = leaf;
    for (long width = count; width > 1; width = (width + 1) / 2) {
      boolean isRight = index % 2 == 1;
      if (isRight || index + 1 < width) {
        if (!siblings.hasNext()) {
          throw new ProofException("the proof has too few siblings");
        }
        byte[] sibling = siblings.next();
        node = isRight ? sha256(INNER, sibling, node) : sha256(INNER, node, sibling);
      }
      index /= 2;
    }
    if (siblings.hasNext()) {
      throw new ProofException("the proof has too many siblings");
    }
    return node;
  }

  private static byte[] answer(byte[] outcome) throws ProofException {
    var input = ByteBuffer.wrap(outcome).order(ByteOrder.LITTLE_ENDIAN);
    if (outcome.length < 1 + Integer.BYTES
        || input.get() != ANSWER
        || input.getInt() != input.remaining()) {
      throw new ProofException("the signed outcome is not an answer of the application");
    }
    return Arrays.copyOfRange(outcome, input.position(), outcome.length);
  }

  /** A result has a mark if it would otherwise look like a refusal, or like a marked result. */
  private static byte[] result(byte[] answer) {
    String text = new String(answer, ISO_8859_1);
    if (!text.startsWith(REFUSAL)) {
      int start = text.startsWith(RESULT_MARK) ? RESULT_MARK.length() : 0;
      return Arrays.copyOfRange(answer, start, answer.length);
    }
    String[] parts = text.substring(REFUSAL.length()).split(BEFORE_CODE, 2);
    String reason = new String(parts[0].getBytes(ISO_8859_1), UTF_8);
    throw new Refusal(reason, parts.length > 1 ? parts[1] : null);
  }

  private static byte[] u64(long number) {
    return ByteBuffer.allocate(Long.BYTES).order(ByteOrder.LITTLE_ENDIAN).putLong(number).array();
  }

  private static byte[] u32(long number) {
    return Arrays.copyOf(u64(number), Integer.BYTES);
  }

  private static byte[] sha256(byte[]... parts) {
    try {
      var digest = MessageDigest.getInstance("SHA-256");
      for (byte[] part : parts) {
        digest.update(part);
      }
      return digest.digest();
    } catch (NoSuchAlgorithmException cause) {
      throw new AssertionError("every Java platform has SHA-256", cause);
    }
  }
}
