package io.smrcloud;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.proto.Container.Kind;
import io.smrcloud.proto.Declaration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.function.Supplier;
import tools.jackson.core.type.TypeReference;

/**
 * A replicated service: its containers and its commands. Declare both, then call {@link #run}.
 *
 * <p>A usage such as {@code "book SLOT PATIENT"} names the verb and its arguments. An argument in
 * brackets is optional, and null if absent. Handlers run in parallel, each on its own thread.
 */
public final class Application {
  private static final int PROTOCOL_VERSION = 1;
  // A host that would ignore that an application is atomic refuses this version.
  private static final int ATOMIC_PROTOCOL_VERSION = 2;
  private static final int EXIT_WITHOUT_HOST = 2;

  private final Declaration.Builder declaration = Declaration.newBuilder();
  private final List<Handler.Bytes> commands = new ArrayList<>();
  private Handler.Raw fallback;
  private OwnMemory memory;
  private boolean isRunning;

  /** An application that is not {@link #atomic}. Each write takes effect at once. */
  public Application(String name) {
    declaration.setVersion(PROTOCOL_VERSION).setName(name);
  }

  /**
   * An application whose commands are transactions. Reads and writes lock their keys until the
   * command ends, and a refusal or an exception has no effect. A handler may be unwound and started
   * again, so it must change nothing but containers. The host refuses it with a {@link #memory}.
   */
  public static Application atomic(String name) {
    var app = new Application(name);
    app.declaration.setVersion(ATOMIC_PROTOCOL_VERSION).setAtomic(true);
    return app;
  }

  /** Declares a table whose values, usually records, are stored as JSON. */
  public <V> Table<V> table(String name, Class<V> type) {
    return new Table<>(declareJson(name, Kind.TABLE), new NotNullCodec<>(JsonCodec.of(type)));
  }

  /** Declares a table with values of a generic type, such as {@code List<String>}. */
  public <V> Table<V> table(String name, TypeReference<V> type) {
    return new Table<>(declareJson(name, Kind.TABLE), new NotNullCodec<>(JsonCodec.of(type)));
  }

  /** Declares a table whose values are stored unchanged. */
  public Table<byte[]> bytesTable(String name) {
    return new Table<>(declare(name, Kind.TABLE), Codec.BYTES);
  }

  /** Declares one value that is stored as JSON. It is {@code first} until a command sets it. */
  public <V> Cell<V> cell(String name, Class<V> type, V first) {
    return new Cell<>(declareJson(name, Kind.CELL), JsonCodec.of(type), first);
  }

  /** Declares a cell with a value of a generic type. */
  public <V> Cell<V> cell(String name, TypeReference<V> type, V first) {
    return new Cell<>(declareJson(name, Kind.CELL), JsonCodec.of(type), first);
  }

  /** Declares a number that starts at 0. */
  public Counter counter(String name) {
    return new Counter(declare(name, Kind.COUNTER));
  }

  /** Declares a lock without a value. */
  public Mutex mutex(String name) {
    return new Mutex(declare(name, Kind.MUTEX));
  }

  /** Declares a command without arguments. */
  public Command command(String usage, Handler.Of0 handler) {
    return fixed(usage, 0, (ctx, words) -> handler.handle(ctx));
  }

  /** Declares a command with one argument. */
  public Command command(String usage, Handler.Of1 handler) {
    return fixed(usage, 1, (ctx, words) -> handler.handle(ctx, at(words, 0)));
  }

  /** Declares a command with two arguments. */
  public Command command(String usage, Handler.Of2 handler) {
    return fixed(usage, 2, (ctx, words) -> handler.handle(ctx, at(words, 0), at(words, 1)));
  }

  /** Declares a command with three arguments. */
  public Command command(String usage, Handler.Of3 handler) {
    return fixed(
        usage, 3, (ctx, words) -> handler.handle(ctx, at(words, 0), at(words, 1), at(words, 2)));
  }

  /** Declares a command that gets its arguments as a list, such as {@code "tag SLOT WORD..."}. */
  public Command listCommand(String usage, Handler.OfList handler) {
    return bytesCommand(
        usage,
        (ctx, words) -> {
          String reply = handler.handle(ctx, words);
          return reply == null ? null : Wire.wellFormed(reply).getBytes(UTF_8);
        });
  }

  /** Declares a command that gets its arguments as a list, and replies with bytes. */
  public Command bytesCommand(String usage, Handler.Bytes handler) {
    editable().addCommandsBuilder().setUsage(usage);
    commands.add(handler);
    return new Command(commands.size() - 1);
  }

  /** Handles the commands without a declared verb, which the host would otherwise refuse. */
  public void fallback(Handler.Raw handler) {
    editable().setHasFallback(true);
    fallback = Objects.requireNonNull(handler);
  }

  /**
   * Declares that the process keeps its state itself, behind mutexes. It has no other containers
   * then.
   *
   * @param snapshot returns the whole state; equal states must give equal bytes
   * @param restore replaces the whole state
   */
  public void memory(Supplier<byte[]> snapshot, Consumer<byte[]> restore) {
    editable().setOwnMemory(true);
    memory = new OwnMemory(snapshot, restore);
  }

  /**
   * Serves the replica that started this process. Returns when the stream ends or on SIGTERM, and
   * leaves only daemon threads. A process that no replica started exits with code 2.
   */
  public void run() {
    String host = System.getenv().getOrDefault("SMRCLOUD_HOST", "");
    if (host.isEmpty()) {
      System.err.println(
          "This is an SMRCloud application. Try it: smrcloud try -- java -jar FILE.jar");
      System.err.println("To run it as a service, name it in a description: smrcloud up FILE.toml");
      System.exit(EXIT_WITHOUT_HOST);
    }
    Program program = program(System.getenv().getOrDefault("SMRCLOUD_TOKEN", ""));
    try (var connection = new Connection(host, program)) {
      Sigterm.during(connection::serve, connection::stop);
    }
  }

  /** Ends the declaration. */
  Program program(String token) {
    Declaration declared = editable().setToken(token).build();
    isRunning = true;
    return new Program(declared, List.copyOf(commands), fallback, memory);
  }

  /** A declared command. */
  public final class Command {
    private final int index;

    private Command(int index) {
      this.index = index;
    }

    /** Opens the command to clients that may only read. It fails if it writes. */
    public void readsOnly() {
      editable().getCommandsBuilder(index).setReadsOnly(true);
    }

    /**
     * Lets the command run while the state exceeds {@code state_bytes_max}. It must take no space.
     */
    public void freesSpace() {
      editable().getCommandsBuilder(index).setFreesSpace(true);
    }
  }

  private Command fixed(String usage, int arity, Handler.OfList handler) {
    if (usage.contains("...")) {
      throw new IllegalArgumentException("`" + usage + "` repeats an argument: use listCommand");
    }
    int declared = usage.strip().split(" +").length - 1;
    if (declared != arity) {
      throw new IllegalArgumentException(
          "`%s` has %d arguments, but its handler takes %d".formatted(usage, declared, arity));
    }
    return listCommand(usage, handler);
  }

  private int declare(String name, Kind kind) {
    editable().addContainersBuilder().setName(name).setKind(kind);
    return declaration.getContainersCount() - 1;
  }

  private int declareJson(String name, Kind kind) {
    int container = declare(name, kind);
    declaration.getContainersBuilder(container).setJson(true);
    return container;
  }

  private Declaration.Builder editable() {
    if (isRunning) {
      throw new IllegalStateException("the application has started: declare all before run()");
    }
    return declaration;
  }

  private static String at(List<String> words, int index) {
    return index < words.size() ? words.get(index) : null;
  }
}
