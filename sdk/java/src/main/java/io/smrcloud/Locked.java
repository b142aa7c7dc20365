package io.smrcloud;

/** A lock that a command holds, for try-with-resources. All replicas grant locks in one order. */
public interface Locked extends AutoCloseable {
  /** Releases the lock. A second call does nothing. */
  @Override
  void close();
}
