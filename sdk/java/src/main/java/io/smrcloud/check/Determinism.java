package io.smrcloud.check;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;

/**
 * Fails a build if handlers or migrations reach code that differs between replicas. It reads
 * bytecode and runs none of it. Its class path needs {@code org.ow2.asm:asm-analysis} and the
 * libraries of the application. {@link io.smrcloud.AssumeDeterministic} accepts a method.
 */
public final class Determinism {
  private Determinism() {}

  /** Takes the folders or jars with the application's own classes. Throws if it has findings. */
  public static void main(String[] args) throws IOException {
    List<String> findings = findings(Stream.of(args).map(Path::of).toList());
    if (!findings.isEmpty()) {
      throw new Failure(
          "handlers are not deterministic:\n"
              + String.join("\n", findings)
              + "\nIf a finding is harmless, mark its method with @AssumeDeterministic.");
    }
  }

  static List<String> findings(List<Path> places) throws IOException {
    var classes = new Classes(places, Thread.currentThread().getContextClassLoader());
    if (classes.ownMethods().isEmpty()) {
      throw new Failure("there are no classes in " + places + "; name their folders or jars");
    }
    return new Search(classes).findings();
  }

  /** An exit code would also end the build tool that runs the check in its own process. */
  private static final class Failure extends RuntimeException {
    private static final long serialVersionUID = 1;

    Failure(String message) {
      super(message, null, false, false);
    }
  }
}
