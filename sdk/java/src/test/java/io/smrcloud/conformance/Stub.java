package io.smrcloud.conformance;

/** The application that sdk/conformance/README.md specifies. */
public final class Stub {
  private Stub() {}

  public static void main(String[] args) {
    switch (args.length == 0 ? "" : args[0]) {
      case "typed" -> new TypedStub().run();
      case "releases" -> new ReleasesStub().run(args[args.length - 1]);
      case "indexes" -> new IndexesStub().run();
      case "users" -> new UsersStub().run();
      case "atomic" -> new AtomicStub().run();
      case "sequence" -> new SequenceStub().run();
      case "memory" -> new MemoryStub().run();
      case "numbers" -> new NumbersStub().run();
      default -> new StateStub().run();
    }
  }
}
