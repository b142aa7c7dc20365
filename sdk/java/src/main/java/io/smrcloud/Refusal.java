package io.smrcloud;

import java.util.Optional;
import java.util.regex.Pattern;

/**
 * Refuses a command with a reason for its caller. Earlier writes of the command stay, unless the
 * application is atomic.
 */
public class Refusal extends RuntimeException {
  private static final long serialVersionUID = 1;
  private static final Pattern CODE = Pattern.compile("[A-Za-z0-9_.-]{1,64}");

  private final String code;

  /** A refusal without a code. */
  public Refusal(String reason) {
    this(reason, null);
  }

  /**
   * A refusal is an ordinary reply, so it records no stack trace.
   *
   * @param code the program's own, by which clients distinguish refusals; null for none
   * @throws IllegalArgumentException unless the code has 1 to 64 ASCII letters, digits, _, - and .
   */
  public Refusal(String reason, String code) {
    super(reason, null, false, false);
    if (code != null && !CODE.matcher(code).matches()) {
      throw new IllegalArgumentException(
          "a code has 1 to 64 ASCII letters, digits, `_`, `-` and `.`, not `" + code + "`");
    }
    this.code = code;
  }

  /** The program's own code, if it gave one. */
  public Optional<String> code() {
    return Optional.ofNullable(code);
  }
}
