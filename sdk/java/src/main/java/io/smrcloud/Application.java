package io.smrcloud;

import io.smrcloud.proto.Container.Kind;
import io.smrcloud.proto.Declaration;
import java.lang.reflect.Type;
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
  private static final int PROTOCOL_VERSION = 6;

  private final Declaration.Builder declaration = Declaration.newBuilder();
  private final List<Program.Code> commands = new ArrayList<>();
  private final Containers containers = new Containers(this);
  private final Schemas schemas = new Schemas();
  private final Migrations migrations = new Migrations(this);
  private Handler.Raw fallback;
  private OwnMemory memory;
  private boolean mustBeAtomic;
  private boolean isRunning;

  /**
   * An application whose commands are transactions. Reads and writes lock their keys until the
   * command ends, and a refusal or an exception has no effect. A handler may be unwound and started
   * again, so it must change nothing but containers. With a {@link #memory}, it becomes {@link
   * #nonAtomic}.
   */
  public Application(String name) {
    declaration.setName(name).setAtomic(true);
  }

  /** As the constructor, except that the host refuses the application with a {@link #memory}. */
  public static Application atomic(String name) {
    var app = new Application(name);
    app.mustBeAtomic = true;
    return app;
  }

  /** An application whose commands take their own locks. Each write takes effect at once. */
  public static Application nonAtomic(String name) {
    var app = new Application(name);
    app.declaration.setAtomic(false);
    return app;
  }

  /** Declares a table whose values, usually records, are stored as JSON. */
  public <V> Table<V> table(String name, Class<V> type) {
    return containers.table(name, JsonCodec.of(type));
  }

  /** Declares a table with values of a generic type, such as {@code List<String>}. */
  public <V> Table<V> table(String name, TypeReference<V> type) {
    return containers.table(name, JsonCodec.of(type));
  }

  /** Declares a table whose values are stored unchanged. */
  public Table<byte[]> bytesTable(String name) {
    return new Table<>(containers, containers.declare(name, Kind.TABLE), Codec.BYTES);
  }

  /** Declares one value that is stored as JSON. It is {@code first} until a command sets it. */
  public <V> Cell<V> cell(String name, Class<V> type, V first) {
    return containers.cell(name, JsonCodec.of(type), first);
  }

  /** Declares a cell with a value of a generic type. */
  public <V> Cell<V> cell(String name, TypeReference<V> type, V first) {
    return containers.cell(name, JsonCodec.of(type), first);
  }

  /** Declares a stream of JSON values. The host refuses it unless the application is atomic. */
  public <V> EventStream<V> stream(String name, Class<V> type) {
    return containers.stream(name, JsonCodec.of(type));
  }

  /** Declares a stream with values of a generic type. */
  public <V> EventStream<V> stream(String name, TypeReference<V> type) {
    return containers.stream(name, JsonCodec.of(type));
  }

  /** Declares a number that starts at 0. */
  public Counter counter(String name) {
    return new Counter(containers.declare(name, Kind.COUNTER));
  }

  /** Declares numbers with gaps. They continue a counter that had this name. */
  public Sequence sequence(String name) {
    int container = containers.declare(name, Kind.COUNTER);
    editable().getContainersBuilder(container).setHasGaps(true);
    return new Sequence(container);
  }

  /** Declares a lock without a value. */
  public Mutex mutex(String name) {
    return new Mutex(containers.declare(name, Kind.MUTEX));
  }

  /** The migrations, which change containers once when a release begins. */
  public Migrations migrations() {
    return migrations;
  }

  /**
   * Declares a command whose arguments are the components of a record, or {@code Void}. The host
   * refuses a wrong argument, and names it. The result is JSON, but a String or a byte[] is the
   * reply itself.
   *
   * <p>The usage is the verb. As words, required components then precede optional ones. To let a
   * last list take all remaining words, give a word for each component, in order: {@code "tag SLOT
   * WORD..."}.
   *
   * @throws IllegalArgumentException if a type has no schema
   */
  public <A, R> Command command(
      String usage, Class<A> arguments, Class<R> result, Handler.Typed<A, R> handler) {
    return typed(usage, arguments, result, handler);
  }

  /** Declares a typed command with a result of a generic type, such as {@code List<String>}. */
  public <A, R> Command command(
      String usage, Class<A> arguments, TypeReference<R> result, Handler.Typed<A, R> handler) {
    return typed(usage, arguments, result.getType(), handler);
  }

  /** Declares a typed command with the reply {@code ok}. */
  public <A> Command command(String usage, Class<A> arguments, Handler.Action<A> handler) {
    return typed(
        usage,
        arguments,
        Void.class,
        (ctx, given) -> {
          handler.handle(ctx, given);
          return null;
        });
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
    editable().addCommandsBuilder().setUsage(usage);
    return add(
        (ctx, start, last) -> Program.endWith(handler.handle(ctx, start.getArgumentsList()), last));
  }

  /** Declares a command that gets its arguments as a list, and replies with bytes. */
  public Command bytesCommand(String usage, Handler.Bytes handler) {
    editable().addCommandsBuilder().setUsage(usage);
    return add(
        (ctx, start, last) -> Program.endWith(handler.handle(ctx, start.getArgumentsList()), last));
  }

  /** Handles the commands without a declared verb, which the host would otherwise refuse. */
  public void fallback(Handler.Raw handler) {
    editable().setHasFallback(true);
    fallback = Objects.requireNonNull(handler);
  }

  /**
   * Declares that the process keeps its state itself, behind mutexes. It has no other containers
   * then, and is not atomic.
   *
   * @param snapshot returns the whole state; equal states must give equal bytes
   * @param restore replaces the whole state
   */
  public void memory(Supplier<byte[]> snapshot, Consumer<byte[]> restore) {
    editable().setOwnMemory(true).setAtomic(mustBeAtomic);
    memory = new OwnMemory(snapshot, restore);
  }

  /**
   * Serves the replica that started this process. Returns when the stream ends or on SIGTERM, and
   * leaves only daemon threads. A process that no replica started exits with code 2.
   */
  public void run() {
    String host = Environment.hostOrExit();
    Program program = program(System.getenv().getOrDefault("SMRCLOUD_TOKEN", ""));
    try (var connection = new Connection(host, program)) {
      Sigterm.during(connection::serve, connection::stop);
    }
  }

  /** Ends the declaration. */
  Program program(String token) {
    editable().setToken(token).setReadsSamples(true).putAllSchemas(schemas.named());
    // Only a transaction can be refused whole where an unknown field would be lost.
    declaration.setKeepsFields(declaration.getAtomic());
    declaration.setVersion(PROTOCOL_VERSION);
    isRunning = true;
    return new Program(declaration.build(), commands, containers, migrations, fallback, memory);
  }

  Schemas schemas() {
    return schemas;
  }

  Declaration.Builder editable() {
    if (isRunning) {
      throw new IllegalStateException("the application has started: declare all before run()");
    }
    return declaration;
  }

  /** A declared command. */
  public final class Command {
    private final int index;

    private Command(int index) {
      this.index = index;
    }

    /** Says what the command does, for {@code help} and OpenAPI. The first line is a summary. */
    public Command describe(String description) {
      editable().getCommandsBuilder(index).setDescription(description);
      return this;
    }

    /** Keeps the command for timers and other commands. For clients, it does not exist. */
    public Command asPrivate() {
      editable().getCommandsBuilder(index).setIsPrivate(true);
      return this;
    }

    /** Opens the command to visitors from the web, which cannot reach it otherwise. */
    public Command allow(Allow visitors) {
      editable().getCommandsBuilder(index).setAllow(visitors.declared());
      return this;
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

  private <A, R> Command typed(
      String usage, Class<A> arguments, Type result, Handler.Typed<A, R> handler) {
    var command = new TypedCommand<>(schemas, usage, arguments, result, handler);
    editable().addCommands(command.declared());
    return add(command);
  }

  private Command add(Program.Code code) {
    commands.add(code);
    return new Command(commands.size() - 1);
  }

  private Command fixed(String usage, int arity, Handler.OfList handler) {
    Usage.requireArity(usage, arity);
    return listCommand(usage, handler);
  }

  private static String at(List<String> words, int index) {
    return index < words.size() ? words.get(index) : null;
  }
}
