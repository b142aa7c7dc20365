package io.smrcloud;

import io.smrcloud.proto.Index.Order;
import io.smrcloud.proto.IndexRange;
import java.util.List;
import java.util.Optional;

/** The rows of a table, sorted by some of their fields and then by key. See {@link Table#index}. */
public final class Index<V> {
  private final Table<V> table;
  private final int position;
  private final String place;
  private final List<IndexedField> fields;

  Index(Table<V> table, int position, String place, List<IndexedField> fields) {
    this.table = table;
    this.position = position;
    this.place = place;
    this.fields = fields;
  }

  /** All rows whose first fields have these values. */
  public List<Page.Row<V>> get(Context ctx, Object... values) {
    return where(values).page(ctx).rows();
  }

  /**
   * Begins a query for the rows whose first fields have these values. Null and an empty Optional
   * find the rows without a value.
   *
   * @throws IllegalArgumentException if a value has not the type of its field
   */
  public Query<V> where(Object... values) {
    var rows = IndexRange.newBuilder().setIndex(position);
    // Java passes a single null in place of the array.
    for (Object value : values == null ? new Object[1] : values) {
      rows.addEqual(field(rows.getEqualCount()).encode(value));
    }
    return new Query<>(this, io.smrcloud.proto.Query.newBuilder().setIndex(rows));
  }

  /** Selects rows of an index, and sees the earlier writes of its command. Immutable. */
  public static final class Query<V> {
    private final Index<V> index;
    private final io.smrcloud.proto.Query query;

    private Query(Index<V> index, io.smrcloud.proto.Query.Builder query) {
      this.index = index;
      this.query = query.build();
    }

    /**
     * The rows whose next field, after those of {@link Index#where}, is at least {@code start}.
     * Null and an empty Optional are no bound. A row whose next field is null is in no range.
     */
    public Query<V> from(Object start) {
      String json = next().encode(start);
      return with(json.equals("null") ? rowsWithValue() : rows().setStart(json));
    }

    /** As {@link #from}, for the rows whose next field is below {@code end}. */
    public Query<V> to(Object end) {
      String json = next().encode(end);
      return with(json.equals("null") ? rowsWithValue() : rowsWithValue().setEnd(json));
    }

    /** The rows whose next field is text that begins with {@code prefix}. */
    public Query<V> prefix(String prefix) {
      if (next().order() != Order.BYTES) {
        throw new IllegalArgumentException(
            index.place + ": a time or a number has no prefix; use from and to");
      }
      return with(rows().setStartsWith(Wire.wellFormed(prefix)));
    }

    /** These rows from the last to the first. */
    public Query<V> backward() {
      return new Query<>(index, query.toBuilder().setReverse(true));
    }

    /** Ends each page after {@code count} rows. Below 1, the host refuses the command. */
    public Query<V> limit(int count) {
      return new Query<>(index, query.toBuilder().setLimit(Math.max(count, 0)));
    }

    /** The first page. Without a limit, it has all rows. */
    public Page<V> page(Context ctx) {
      return page(ctx, Optional.empty());
    }

    /**
     * The page after the one with this cursor, or else the first. The host refuses a command that
     * passes the cursor of another query.
     */
    public Page<V> page(Context ctx, Optional<String> cursor) {
      return index.table.query(ctx, query.toBuilder(), cursor);
    }

    /** The first row, such as the only one with its values in a unique index. */
    public Optional<Page.Row<V>> first(Context ctx) {
      return limit(1).page(ctx).rows().stream().findFirst();
    }

    private IndexedField next() {
      return index.field(query.getIndex().getEqualCount());
    }

    private IndexRange.Builder rows() {
      return query.getIndex().toBuilder();
    }

    /** Only null precedes false. */
    private IndexRange.Builder rowsWithValue() {
      return query.getIndex().hasStart() ? rows() : rows().setStart("false");
    }

    private Query<V> with(IndexRange.Builder rows) {
      return new Query<>(index, query.toBuilder().setIndex(rows));
    }
  }

  private IndexedField field(int number) {
    if (number >= fields.size()) {
      throw new IllegalArgumentException(place + " has fewer fields than the query names");
    }
    return fields.get(number);
  }
}
