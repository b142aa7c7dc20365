package io.smrcloud.conformance;

import io.smrcloud.client.CallException;
import io.smrcloud.client.Client;
import io.smrcloud.client.Request;
import java.net.URI;
import java.time.Duration;
import java.util.Locale;
import java.util.Scanner;

/** The caller of sdk/conformance/README.md. */
public final class Caller {
  private Caller() {}

  public static void main(String[] args) throws InterruptedException {
    var input = new Scanner(System.in);
    while (input.hasNext()) {
      var client = new Client(URI.create(input.next()));
      var deadline = Duration.ofMillis(input.nextLong());
      var request = Request.of("put", "x".repeat(input.nextInt())).withDeadline(deadline);
      try {
        System.out.println(client.call(request).text());
      } catch (CallException failure) {
        System.out.println(failure.code().name().toLowerCase(Locale.ROOT));
      }
    }
  }
}
