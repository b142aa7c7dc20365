package io.smrcloud.testing;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.smrcloud.Refusal;
import io.smrcloud.internal.Json;
import java.io.BufferedReader;
import java.io.BufferedWriter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.json.JsonMapper;

/**
 * An application under test. {@code smrcloud try} runs it in two processes and gives both every
 * command. If their replies or writes differ, the method throws an {@link AssertionError} with the
 * differences.
 *
 * <p>The program {@code smrcloud} comes from the variable SMRCLOUD, or from PATH. A service is for
 * one thread.
 */
public final class Service implements AutoCloseable {
  private static final Duration EXIT_TIMEOUT = Duration.ofSeconds(30);
  private static final String REFUSED = "error: ";

  private final Process process;
  private final BufferedWriter input;
  private final BufferedReader output;
  private final Thread log;
  private final List<Outcome> woken = new ArrayList<>();
  private final List<Parked> parked = new ArrayList<>();
  private final Map<String, List<String>> events = new HashMap<>();
  private boolean interleaves;

  private Service(Process process) {
    this.process = process;
    input = process.outputWriter(UTF_8);
    output = process.inputReader(UTF_8);
    // Test runners capture System.err, but not an inherited descriptor.
    var lines = process.errorReader(UTF_8).lines();
    log = Thread.ofPlatform().daemon().start(() -> lines.forEach(System.err::println));
  }

  /** Starts a main class with the Java and the class path of this process. */
  public static Service start(Class<?> main, String... arguments) {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    var command = Stream.of(java, "-cp", System.getProperty("java.class.path"), main.getName());
    return start(Stream.concat(command, Stream.of(arguments)).toList());
  }

  /** Starts an application by its command line. */
  public static Service start(List<String> application) {
    String smrcloud = System.getenv().getOrDefault("SMRCLOUD", "smrcloud");
    var command = new ArrayList<>(List.of(smrcloud, "try", "--json", "--"));
    command.addAll(application);
    try {
      return new Service(new ProcessBuilder(command).start());
    } catch (IOException cause) {
      throw new UncheckedIOException("cannot start smrcloud: set PATH or SMRCLOUD", cause);
    }
  }

  /** Returns a command's reply, also that of a refusal. A fault or a wait fails the test. */
  public String call(String... words) {
    return reply(String.join(" ", words), submit(words));
  }

  /**
   * Calls a command with a record or map of named arguments, or null, and returns its result.
   *
   * @param result {@code Void.class} to ignore it
   * @throws Refusal if the command or an argument is refused
   */
  public <R> R invoke(String verb, Object arguments, Class<R> result) {
    byte[] json = named(verb, arguments);
    return result == Void.class ? null : Json.read(Json.MAPPER.readerFor(result), json);
  }

  /** Calls a command with a result of a generic type. */
  public <R> R invoke(String verb, Object arguments, TypeReference<R> result) {
    return Json.read(Json.MAPPER.readerFor(result), named(verb, arguments));
  }

  /**
   * Releases the application with further arguments on its command line, which choose another
   * version. Runs the trial, and the migrations or their reverses.
   *
   * @throws Refusal if the release fails; version and state are unchanged then
   */
  public void release(String... arguments) {
    var words = Stream.of(arguments).map(Service::word);
    accepted(exchange("!release " + words.collect(Collectors.joining(" "))));
  }

  /** Gives a command that may fail or wait. */
  public Outcome submit(String... words) {
    return exchange("!words " + JsonMapper.shared().writeValueAsString(words));
  }

  /** Gives a command as bytes. */
  public Outcome submitBytes(byte[] command) {
    return exchange("!hex " + HexFormat.of().formatHex(command));
  }

  /** Runs commands side by side. A lost update or a deadlock fails the test. */
  public List<Outcome> submitTogether(List<List<String>> commands) {
    JsonNode report = report("!together " + JsonMapper.shared().writeValueAsString(commands));
    var all = Stream.concat(report.path("beside").valueStream(), Stream.of(report));
    return all.limit(commands.size()).map(Service::outcome).toList();
  }

  /**
   * Also runs each later command beside itself and beside the last ones, on a copy of the state.
   * From now on, each lost update or deadlock fails the test.
   */
  public void interleave() {
    exchange("!interleave");
    interleaves = true;
  }

  /** Lets agreed time pass, for timers and timeouts. */
  public void pass(Duration time) {
    exchange("!pass " + time.toMillis());
  }

  /** Later commands come from this client, 0 to 255. */
  public void asClient(int client) {
    exchange("!as " + client);
  }

  /** Later commands come from this user, so {@code allow} applies. Returns the user's id. */
  public byte[] asUser(String name, String... roles) {
    return asUser(name, List.of(roles), Map.of());
  }

  /** The same for a user with claims. */
  public byte[] asUser(String name, List<String> roles, Map<String, ?> claims) {
    var user = Map.of("name", name, "roles", roles, "claims", claims);
    return asVisitor("!user " + Json.arguments(user));
  }

  /** Later commands come from this visitor without a login, 0 to 255. Returns their caller. */
  public byte[] asAnonymous(int visitor) {
    return asVisitor("!anonymous " + visitor);
  }

  /** Takes a checkpoint, and restores it in new processes. */
  public void restore() {
    exchange("!restore");
  }

  /** The outcomes of waiting commands that have ended since the last call of this method. */
  public List<Outcome> woken() {
    List<Outcome> ended = List.copyOf(woken);
    woken.clear();
    return ended;
  }

  /** The timers and spawned commands that a fault has parked since the last call of this method. */
  public List<Parked> parked() {
    List<Parked> failed = List.copyOf(parked);
    parked.clear();
    return failed;
  }

  /** The values that commands have appended to a stream since the last call for it. */
  public <E> List<E> events(String stream, Class<E> type) {
    return takeEvents(stream, Json.MAPPER.readerFor(type));
  }

  /** The same for values of a generic type. */
  public <E> List<E> events(String stream, TypeReference<E> type) {
    return takeEvents(stream, Json.MAPPER.readerFor(type));
  }

  @Override
  public void close() {
    try {
      input.close();
      process.waitFor(EXIT_TIMEOUT);
      log.join(EXIT_TIMEOUT);
    } catch (IOException cause) {
      throw ended(cause);
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
    } finally {
      process.destroyForcibly();
    }
  }

  private byte[] asVisitor(String line) {
    return HexFormat.of().parseHex(report(line).required("caller").asString());
  }

  private <E> List<E> takeEvents(String stream, ObjectReader reader) {
    var texts = Stream.ofNullable(events.remove(stream)).flatMap(List::stream);
    return texts.map(text -> Json.<E>read(reader, text.getBytes(UTF_8))).toList();
  }

  private byte[] named(String verb, Object arguments) {
    String command = word(verb) + " " + Json.arguments(arguments);
    return reply(command, accepted(exchange("!named " + command))).getBytes(UTF_8);
  }

  private static String word(String text) {
    if (!text.matches("(?U)\\S+")) {
      throw new IllegalArgumentException("`" + text + "` is not one word");
    }
    return text;
  }

  private static String reply(String command, Outcome outcome) {
    if (outcome.reply() == null) {
      String reason = outcome.waits() ? "waits: use submit" : "failed: " + outcome.fault();
      throw new AssertionError("`" + command + "` " + reason);
    }
    return outcome.reply();
  }

  private static Outcome accepted(Outcome outcome) {
    if (outcome.refused()) {
      throw new Refusal(outcome.reply().substring(REFUSED.length()), outcome.refusalCode());
    }
    return outcome;
  }

  private Outcome exchange(String line) {
    return outcome(report(line));
  }

  private JsonNode report(String line) {
    JsonNode report = JsonMapper.shared().readTree(ask(line));
    report.path("woken").forEach(ended -> woken.add(outcome(ended)));
    report
        .path("parked")
        .forEach(timer -> parked.add(Json.MAPPER.treeToValue(timer, Parked.class)));
    for (JsonNode event : report.path("events")) {
      var texts =
          events.computeIfAbsent(event.path("stream").asString(), name -> new ArrayList<>());
      texts.add(event.path("json").asString());
    }
    var differences = report.path("differences").valueStream().map(JsonNode::asString).toList();
    if (!differences.isEmpty()) {
      throw new AssertionError(
          "the two processes differ at " + line + ":\n" + String.join("\n", differences));
    }
    if (interleaves || !report.path("beside").isEmpty()) {
      requireSerial(report);
    }
    return report;
  }

  private static void requireSerial(JsonNode report) {
    report.path("undecided").forEach(doubt -> System.err.println(doubt.asString()));
    var messages =
        report.path("anomalies").valueStream().map(one -> one.path("message").asString()).toList();
    if (!messages.isEmpty()) {
      throw new AssertionError(String.join("\n", messages));
    }
  }

  private String ask(String line) {
    try {
      input.write(line + "\n");
      input.flush();
      String answer = output.readLine();
      if (answer == null) {
        throw new IOException("no answer to " + line);
      }
      return answer;
    } catch (IOException cause) {
      throw ended(cause);
    }
  }

  private static UncheckedIOException ended(IOException cause) {
    return new UncheckedIOException("`smrcloud try` has ended: see standard error", cause);
  }

  private static Outcome outcome(JsonNode node) {
    return new Outcome(
        node.path("reply").stringValue(null),
        node.path("fault").stringValue(null),
        node.path("refused").asBoolean(false),
        node.path("refusal_code").stringValue(null));
  }
}
