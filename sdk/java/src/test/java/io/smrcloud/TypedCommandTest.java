package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonPropertyDescription;
import com.fasterxml.jackson.annotation.JsonValue;
import io.smrcloud.internal.Json;
import io.smrcloud.proto.Declaration;
import io.smrcloud.proto.Start;
import io.smrcloud.proto.Step;
import io.smrcloud.proto.Turn;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import tools.jackson.core.type.TypeReference;

class TypedCommandTest {
  @Retention(RetentionPolicy.RUNTIME)
  @interface Nullable {}

  enum Tier {
    STALLS,
    @JsonProperty("circle")
    CIRCLE
  }

  record Id(@JsonValue String text) {}

  record Seat(byte row, Optional<UUID> holder) {
    Seat {
      if (row == 13) {
        throw new IllegalArgumentException("no such row");
      }
    }

    public boolean isFront() {
      return row == 1;
    }
  }

  record Tree(@JsonProperty("kind") Tier tier, List<Tree> children, @Nullable String note) {}

  record Page<T>(List<T> items) {}

  record Book(
      Optional<String> note, @JsonPropertyDescription("Which.") Id showId, List<Seat> seats) {}

  record Values(
      BigDecimal amount,
      float rate,
      Object any,
      Instant at,
      LocalDate day,
      Duration span,
      Map<Tier, byte[]> map,
      OptionalInt count) {}

  record Many(Optional<String> note, List<Seat> seats) {}

  @JsonInclude(JsonInclude.Include.NON_EMPTY)
  record Sparse(List<String> words) {}

  record One<T>(T value) {}

  record Unordered(Set<Tier> tiers) {}

  record Formatted(@JsonFormat(shape = JsonFormat.Shape.STRING) long id) {}

  private final Application app = Application.nonAtomic("test");

  @Test
  void aRecordGivesUsageAndParameters() {
    app.command("book", Book.class, (ctx, book) -> {});
    app.command("many [NOTE] [SEAT...]", Many.class, (ctx, many) -> {});
    Declaration declared = app.program("").declaration();
    var book = declared.getCommands(0);
    assertEquals("book SHOW_ID SEATS [NOTE]", book.getUsage());
    assertEquals("showId", book.getParameters(0).getName());
    assertJson("{'$ref':'#/Id','description':'Which.'}", book.getParameters(0).getSchema());
    assertJson("{'$ref':'#/Seat'}", declared.getCommands(1).getParameters(1).getSchema());
    assertJson("{'type':'string'}", declared.getSchemasOrThrow("Id"));
    assertJson(
        "{'type':'object','additionalProperties':false,'properties':{"
            + "'front':{'type':'boolean','readOnly':true},"
            + "'row':{'type':'integer','minimum':-128,'maximum':127},"
            + "'holder':{'anyOf':[{'type':'string','format':'uuid'},{'type':'null'}]}},"
            + "'required':['row']}",
        declared.getSchemasOrThrow("Seat"));
  }

  @Test
  void recursiveAndGenericRecordsAreDefinedOnce() {
    app.command("list", Void.class, new TypeReference<Page<Tree>>() {}, (ctx, none) -> null);
    Declaration declared = app.program("").declaration();
    assertEquals(Set.of("PageTree", "Tree"), declared.getSchemasMap().keySet());
    assertJson(
        "{'type':'object','additionalProperties':false,'properties':{"
            + "'kind':{'enum':['STALLS','circle'],'type':'string'},"
            + "'children':{'type':'array','items':{'$ref':'#/Tree'}},"
            + "'note':{'anyOf':[{'type':'string'},{'type':'null'}]}},"
            + "'required':['kind','children']}",
        declared.getSchemasOrThrow("Tree"));
  }

  @Test
  void aTypeThatCannotBeServedIsRefusedAtItsDeclaration() {
    assertRefused("use a record", "a", String.class, Void.class);
    assertRefused("`tiers`: the order", "a", Unordered.class, Void.class);
    assertRefused("@JsonFormat", "a", Formatted.class, Void.class);
    assertRefused("@JsonInclude", "a", Void.class, Sparse.class);
    assertRefused("Thread has no schema", "a", Void.class, Thread.class);
    assertRefused("are `[NOTE] SHOW_ID SEATS`", "a B", Book.class, Void.class);
    assertRefused("needs brackets", "a B C D", Book.class, Void.class);
    assertRefused("not a list", "a [B] C... D", Book.class, Void.class);
  }

  @Test
  void exactNumbersStayExactAndFloatsRound() {
    app.command("echo", Values.class, Values.class, (ctx, values) -> values);
    String json =
        "{'amount':'98765432109876.50','rate':%s,'any':[0.10000000000000000001],"
            + "'at':'2026-01-02T03:04:05Z','day':'2026-01-02','span':'PT1M','map':{'circle':'AP8='}%s}";
    assertJson(
        json.formatted("0.1", ",'count':null"),
        run(json.formatted("0.1000000001", "")).getResult());
  }

  @Test
  void bytesAndDecimalsAreReadInTwoFormsAndWrittenInOne() {
    record Bill(List<byte[]> scans, Map<String, BigDecimal> totals, Object any) {}
    app.command("echo", Bill.class, Bill.class, (ctx, bill) -> bill);
    String given =
        "{'scans':[{'base64':'/w=='},'AA=='],'totals':{'a':10.5},'any':0.10000000000000000001}";
    assertJson(
        "{'scans':['/w==','AA=='],'totals':{'a':'10.5'},'any':0.10000000000000000001}",
        run(given).getResult());
    var bill = new Bill(List.of(new byte[] {-1}), Map.of("a", new BigDecimal("1.50")), 1);
    assertJson("{'scans':[{'base64':'/w=='}],'totals':{'a':'1.50'},'any':1}", Json.arguments(bill));
  }

  @Test
  void anArgumentThatDoesNotDecodeIsRefusedByItsPath() {
    app.command("book", Book.class, (ctx, book) -> {});
    app.command("echo", Values.class, (ctx, values) -> {});
    Program program = app.program("");
    assertEquals("ok", reply(program, 0, "{'showId':'a','seats':[{'row':1}]}"));
    assertEquals(
        "error: argument `seats[1]`: no such row",
        reply(program, 0, "{'seats':[{'row':1},{'row':13}]}"));
    String invalid = "error: argument `%s`: it is not a valid value of its type";
    assertEquals(
        invalid.formatted("seats[0].holder"),
        reply(program, 0, "{'seats':[{'row':1,'holder':'x'}]}"));
    assertEquals(invalid.formatted("rate"), reply(program, 1, "{'rate':1e39}"));
    assertEquals(invalid.formatted("day"), reply(program, 1, "{'day':'2026-02-30'}"));
  }

  @Test
  void aNullThatTheSchemaForbidsFailsTheCommand() {
    var leaf = new Tree(Tier.STALLS, null, null);
    app.command(
        "a", Void.class, Tree.class, (ctx, none) -> new Tree(Tier.CIRCLE, List.of(leaf), null));
    Step last = run("");
    assertTrue(
        last.getFailure().contains("`result.children[0].children` is null"), last.getFailure());
    assertEquals("IllegalStateException", last.getFailureType());
  }

  @Test
  void valuesBecomeWords() {
    var tree = new Tree(Tier.CIRCLE, List.of(), "é");
    app.command(
        "a",
        Void.class,
        (ctx, none) -> ctx.spawn("b", Tier.CIRCLE, null, new One<>(2.5), tree, Optional.empty()));
    assertJson(
        Arrays.asList(
                "b",
                "circle",
                "null",
                "{'value':2.5}",
                "{'children':[],'kind':'circle','note':'é'}")
            .toString(),
        run("").getOperations(0).getSpawn().getWordsList().toString());
  }

  @Test
  void aPrefixNarrowsTheOtherBounds() {
    var scan = Range.from("ab1").withPrefix("ab").to("b").backward().scanOf(0).getScanBack();
    assertEquals("ab1 ac", scan.getStart().toStringUtf8() + " " + scan.getEnd().toStringUtf8());
  }

  private Step run(String arguments) {
    return run(app.program(""), 0, arguments);
  }

  private static Step run(Program program, int command, String arguments) {
    var start =
        Start.newBuilder().setCommand(command).setTypedArguments(arguments.replace('\'', '"'));
    return new Run(Turn.newBuilder().setStart(start).build(), null).execute(program).orElseThrow();
  }

  private static String reply(Program program, int command, String arguments) {
    Step last = run(program, command, arguments);
    return last.getReply().toStringUtf8() + last.getFailure();
  }

  private void assertRefused(String reason, String usage, Class<?> arguments, Class<?> result) {
    var refusal =
        assertThrows(
            IllegalArgumentException.class,
            () -> app.command(usage, arguments, result, (ctx, given) -> null));
    assertTrue(refusal.getMessage().contains(reason), refusal.getMessage());
  }

  private static void assertJson(String expected, String actual) {
    assertEquals(expected, actual.replace('"', '\'').replace("components/schemas/", ""));
  }
}
