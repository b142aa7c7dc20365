package io.smrcloud;

import io.smrcloud.internal.Json;
import java.util.List;
import java.util.Map;

/** A user who has signed in, or an API key, as the replicas have verified it. */
public final class User {
  // The host refuses with the same text, which a gateway answers with 401.
  static final String SIGN_IN_FIRST = "only users who have signed in may use this";

  private final io.smrcloud.proto.User given;

  User(io.smrcloud.proto.User given) {
    this.given = given;
  }

  /** The bytes of {@link Context#caller}. As the key of a table, use their hexadecimal digits. */
  public byte[] id() {
    return given.getId().toByteArray();
  }

  /** The roles, sorted. */
  public List<String> roles() {
    return List.copyOf(given.getRolesList());
  }

  /** The claims of the token that the description lists, in one order on all replicas. */
  public Map<String, Object> claims() {
    return Json.read(Json.MAPPER.readerFor(Map.class), given.getClaimsBytes().toByteArray());
  }
}
