package io.smrcloud.client;

import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;

/** The body of a request, and how much of it the connection has taken. */
final class Upload {
  private final byte[] body;
  private volatile ByteArrayInputStream rest;

  Upload(byte[] body) {
    this.body = body;
  }

  BodyPublisher publisher() {
    return BodyPublishers.fromPublisher(BodyPublishers.ofInputStream(this::begin), body.length);
  }

  /** Whether the body has begun, and its end was not sent. The command did not run then. */
  boolean isCutShort() {
    return rest != null && rest.available() > 0;
  }

  private InputStream begin() {
    rest = new ByteArrayInputStream(body);
    return rest;
  }
}
