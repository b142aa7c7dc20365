package io.smrcloud.conformance;

import io.smrcloud.client.CallException;
import io.smrcloud.client.Client;
import io.smrcloud.client.RefusedException;
import io.smrcloud.client.Request;
import java.net.URI;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.Scanner;

/** The caller of sdk/conformance/README.md. */
public final class Caller {
  private Caller() {}

  public static void main(String[] args) throws InterruptedException {
    var input = new Scanner(System.in);
    while (input.hasNextLine()) {
      System.out.println(call(input.nextLine().split(" ")));
    }
  }

  private static String call(String... words) throws InterruptedException {
    var client = new Client(URI.create(words[0]));
    var deadline = Duration.ofMillis(Long.parseLong(words[1]));
    String value = "x".repeat(Integer.parseInt(words[2]));
    try {
      if (words.length > 3) {
        var request = Request.named("put", Map.of("value", value)).withDeadline(deadline);
        return client.call(request).as(String.class);
      }
      return client.call(Request.of("put", value).withDeadline(deadline)).text();
    } catch (RefusedException refusal) {
      return "refused: " + refusal.getMessage();
    } catch (CallException failure) {
      return failure.code().name().toLowerCase(Locale.ROOT);
    }
  }
}
