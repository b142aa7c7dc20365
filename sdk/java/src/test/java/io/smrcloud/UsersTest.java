package io.smrcloud;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.smrcloud.client.Client;
import io.smrcloud.testing.Service;
import java.net.URI;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(300)
class UsersTest {
  @Test
  void anAllowWithoutARoleIsRefused() {
    assertThrows(IllegalArgumentException.class, Allow::roles);
    assertThrows(IllegalArgumentException.class, () -> Allow.roles("clerk", ""));
  }

  @Test
  void aTestActsAsAUserAndAsAnAnonymousVisitor() {
    try (var stub = Service.start(List.of(".build/stub", "users"))) {
      byte[] ann = stub.asUser("Ann Lee", List.of("clerk"), Map.of("email", "ann@example.org"));
      assertEquals("[clerk] ann@example.org", stub.invoke("staff", null, String.class));
      assertTrue(stub.call("id").startsWith(HexFormat.of().formatHex(ann) + " "));
      stub.asUser("bob", "guest");
      assertEquals("[guest] (none)", stub.call("member"));
      assertFalse(Arrays.equals(stub.asAnonymous(0), stub.asAnonymous(1)));
      assertEquals("error: " + User.SIGN_IN_FIRST, stub.call("member"));
    }
  }

  @Test
  void aTokenIsNeverShownAndLeavesTheMachineOnlyOverHttps() {
    for (String url : List.of("https://shop.example", "http://localhost:1", "http://[::1]:1")) {
      assertFalse(client(url, " s3cret\n").toString().contains("s3cret"));
    }
    for (String token : List.of("", "Bearer s3cret", "s3cret\nmore")) {
      var refusal =
          assertThrows(IllegalArgumentException.class, () -> client("https://shop.example", token));
      assertFalse(refusal.getMessage().contains("s3cret"));
    }
    for (String url : List.of("http://shop.example", "http://127.0.0.1.example")) {
      assertThrows(IllegalArgumentException.class, () -> client(url, "s3cret"));
    }
  }

  private static Client client(String url, String token) {
    return new Client(URI.create(url)).withToken(token);
  }
}
