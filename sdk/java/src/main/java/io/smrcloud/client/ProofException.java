package io.smrcloud.client;

/** A proof that does not show an answer of the service. */
public final class ProofException extends Exception {
  private static final long serialVersionUID = 1;

  ProofException(String reason) {
    super(reason);
  }

  ProofException(String reason, Throwable cause) {
    super(reason, cause);
  }
}
