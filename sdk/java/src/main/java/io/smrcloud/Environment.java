package io.smrcloud;

import java.util.List;

/** The variables with which a replica starts the process. */
final class Environment {
  private static final int EXIT_WITHOUT_HOST = 2;

  /** A host without one of them may replay a log whose commands gave other results. */
  private static final List<String> RULES = List.of("deterministic", "strict", "keep-fields");

  private Environment() {}

  /** Exits the process if it has no host, or one that this SDK cannot serve. */
  static String hostOrExit() {
    String host = System.getenv().getOrDefault("SMRCLOUD_HOST", "");
    if (host.isEmpty()) {
      System.err.println(
          "This is an SMRCloud application. Try it: smrcloud try -- java -jar FILE.jar");
      System.err.println("To run it as a service, name it in a description: smrcloud up FILE.toml");
      System.exit(EXIT_WITHOUT_HOST);
    }
    var named = List.of(System.getenv().getOrDefault("SMRCLOUD_RULES", "").split(","));
    if (!named.containsAll(RULES)) {
      System.err.println(
          "this SDK needs a release that is deterministic and strict, and this one is not:"
              + " release the program with the current smrcloud, or install the SDK with which it"
              + " was released");
      System.exit(1);
    }
    return host;
  }
}
