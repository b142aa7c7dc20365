package io.smrcloud;

import io.smrcloud.proto.Allow.Kind;
import java.util.List;

/** The visitors from the web that may use a command or read a stream. */
public final class Allow {
  /** Also visitors who have not signed in. */
  public static final Allow ANYONE = new Allow(Kind.ANYONE, List.of());

  /** All users who have signed in, and all API keys. */
  public static final Allow USERS = new Allow(Kind.USERS, List.of());

  private final io.smrcloud.proto.Allow declared;

  private Allow(Kind kind, List<String> roles) {
    declared = io.smrcloud.proto.Allow.newBuilder().setKind(kind).addAllRoles(roles).build();
  }

  /**
   * The users with one of these roles.
   *
   * @throws IllegalArgumentException without a role, or with an empty one
   */
  public static Allow roles(String... roles) {
    List<String> all = List.of(roles);
    if (all.isEmpty() || all.contains("")) {
      throw new IllegalArgumentException(
          "allow ANYONE, USERS, or one or more roles with a name, not " + all);
    }
    return new Allow(Kind.ROLES, all.stream().map(Wire::wellFormed).toList());
  }

  io.smrcloud.proto.Allow declared() {
    return declared;
  }
}
