package io.smrcloud.client;

import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.CertificateException;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;

/** The connections to a gateway, and the token that each request to it carries. */
final class Transport {
  // RFC 6750, section 2.1. HttpRequest would quote a malformed header in its exception.
  private static final Pattern TOKEN = Pattern.compile("[\\w.~+/-]+=*");
  private static final Pattern LOOPBACK =
      Pattern.compile("(?i)(.+\\.)?localhost|127(\\.\\d+){3}|\\[::1]");

  private final HttpClient http;
  // Null without one.
  private final String token;

  Transport(HttpClient http) {
    this(http, null);
  }

  private Transport(HttpClient http, String token) {
    this.http = http;
    this.token = token;
  }

  /** Also holds for a certificate that is not trusted: no request precedes its check. */
  static boolean neverConnected(Throwable failure) {
    return failure instanceof ConnectException
        || failure instanceof HttpConnectTimeoutException
        || isUntrusted(failure);
  }

  /** For a failure that {@link #neverConnected}. */
  static String advice(Throwable failure) {
    return isUntrusted(failure) ? "its certificate is not trusted" : "start `smrcloud gateway`";
  }

  Transport withToken(URI gateway, String given) {
    if (!TOKEN.matcher(given.strip()).matches()) {
      throw new IllegalArgumentException(
          "the token is empty or malformed; give only the JWT or API key, without `Bearer`");
    }
    String host = String.valueOf(gateway.getHost());
    if (!"https".equalsIgnoreCase(gateway.getScheme()) && !LOOPBACK.matcher(host).matches()) {
      throw new IllegalArgumentException(
          "the token would reach " + gateway + " unencrypted; use a URL with https://");
    }
    return new Transport(http, given.strip());
  }

  <B> CompletableFuture<HttpResponse<B>> send(
      HttpRequest.Builder request, HttpResponse.BodyHandler<B> body) {
    if (token != null) {
      request.header("Authorization", "Bearer " + token);
    }
    return http.sendAsync(request.build(), body);
  }

  private static boolean isUntrusted(Throwable failure) {
    return failure != null
        && (failure instanceof CertificateException || isUntrusted(failure.getCause()));
  }
}
