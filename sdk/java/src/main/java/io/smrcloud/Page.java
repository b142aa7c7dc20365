package io.smrcloud;

import java.util.List;
import java.util.Optional;

/**
 * Rows of a query. A command may return it, and its JSON is the same in all SDKs.
 *
 * @param cursor gives the next page of the same query; empty if no row follows
 */
public record Page<V>(List<Page.Row<V>> rows, Optional<String> cursor) {
  /** A key of a {@link Table}, and a copy of its value. */
  public record Row<V>(String key, V value) {}
}
