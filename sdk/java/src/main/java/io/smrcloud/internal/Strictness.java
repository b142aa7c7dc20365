package io.smrcloud.internal;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

/** Refuses a change of a value under the rule {@code strict}, and otherwise warns of it once. */
public final class Strictness {
  /** That of the release which started this process. */
  public static final Strictness OF_RELEASE =
      new Strictness(System.getenv().getOrDefault("SMRCLOUD_RULES", ""), System.err::println);

  private final boolean isStrict;
  private final Consumer<String> warnings;
  private final Set<String> warned = ConcurrentHashMap.newKeySet();

  /** The rules have commas between them. */
  public Strictness(String rules, Consumer<String> warnings) {
    isStrict = List.of(rules.split(",")).contains("strict");
    this.warnings = warnings;
  }

  public boolean isStrict() {
    return isStrict;
  }

  /** The subject identifies the warning, so it must have no data. */
  public void report(String subject, String reason) {
    if (isStrict) {
      throw new IllegalArgumentException(subject + " " + reason);
    }
    if (warned.add(subject)) {
      warnings.accept(
          "warning: %s %s. With `strict = true` in [application], this fails."
              .formatted(subject, reason));
    }
  }
}
