package io.smrcloud.conformance;

import io.smrcloud.client.CallException;
import io.smrcloud.client.Client;
import io.smrcloud.client.RefusedException;
import io.smrcloud.client.Request;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Scanner;

/** The caller of sdk/conformance/README.md. */
public final class Caller {
  private static final Map<URI, Client> CLIENTS = new HashMap<>();

  private Caller() {}

  public static void main(String[] args) throws InterruptedException {
    var input = new Scanner(System.in);
    while (input.hasNextLine()) {
      System.out.println(call(input.nextLine().split(" ")));
    }
  }

  private static String call(String... words) throws InterruptedException {
    var plain = CLIENTS.computeIfAbsent(URI.create(words[0]), Client::new);
    var client = words.length > 4 ? plain.withToken(words[4]) : plain;
    var deadline = Duration.ofMillis(Long.parseLong(words[1]));
    String value = "x".repeat(Integer.parseInt(words[2]));
    String form = words.length > 3 ? words[3] : "words";
    try {
      if (form.equals("typed")) {
        var request = Request.named("put", Map.of("value", value)).withDeadline(deadline);
        return client.call(request).as(String.class);
      }
      var request = Request.of("put", value).withDeadline(deadline);
      return client.call(form.equals("keyed") ? request.withIdempotencyKey("own") : request).text();
    } catch (RefusedException refusal) {
      return "refused: "
          + refusal.getMessage()
          + refusal.refusalCode().map(" (%s)"::formatted).orElse("");
    } catch (CallException failure) {
      return switch (failure.code()) {
        case FORBIDDEN -> failure.exactCode();
        default -> failure.code().name().toLowerCase(Locale.ROOT);
      };
    }
  }
}
