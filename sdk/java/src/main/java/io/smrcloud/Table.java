package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Query;
import io.smrcloud.proto.Result;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * Values by key, sorted by the UTF-8 bytes of the keys.
 *
 * <p>A command holds at most one explicit lock of a table. In an atomic application, each call
 * locks its keys until the command ends. In any other, a call without a lock takes and releases one
 * by itself, and a command with a lock may use only the locked keys.
 */
public final class Table<V> {
  private final Containers containers;
  private final int container;
  private final Codec<V> codec;

  Table(Containers containers, int container, Codec<V> codec) {
    this.containers = containers;
    this.container = container;
    this.codec = codec;
  }

  /**
   * Declares an index over fields such as {@code "name"} or {@code "address.city"}, in an atomic
   * application. A field that a stored row lacks counts as the value that its type reads there.
   *
   * @throws IllegalArgumentException if the type of the values has no such field
   */
  public Index<V> index(String name, String... fields) {
    var index = io.smrcloud.proto.Index.newBuilder().setName(name);
    return containers.index(this, container, index, fields);
  }

  /**
   * As {@link #index}, but a command is refused if two rows agree in all fields at its end, and
   * none is null.
   */
  public Index<V> uniqueIndex(String name, String... fields) {
    var index = io.smrcloud.proto.Index.newBuilder().setName(name).setUnique(true);
    return containers.index(this, container, index, fields);
  }

  /** A copy of the key's value. */
  public Optional<V> get(Context ctx, String key) {
    ByteString encoded = Wire.text(key);
    return ctx.run().read(container, encoded).map(stored -> load(ctx, encoded, stored));
  }

  /** As {@link #get} for each key, in one request unless the command holds a lock of the table. */
  public List<Optional<V>> getMany(Context ctx, List<String> keys) {
    List<ByteString> encoded = keys.stream().map(Wire::text).toList();
    var stored = ctx.run().readMany(container, encoded);
    return encoded.stream().map(key -> stored.get(key).map(it -> load(ctx, key, it))).toList();
  }

  /** Stores a value, which must not be null. Unknown fields stay if the command has read them. */
  public void put(Context ctx, String key, V value) {
    ctx.run().store(container, Wire.text(key), codec, value);
  }

  /** Removes the key, if the table has it. */
  public void delete(Context ctx, String key) {
    ctx.run().delete(container, Wire.text(key), codec);
  }

  /** All entries at one moment. The map iterates in the order of the table. */
  public Map<String, V> scan(Context ctx) {
    return scan(ctx, Range.from(""));
  }

  /** The entries of a range at one moment. The map iterates in the order of the range. */
  public Map<String, V> scan(Context ctx, Range range) {
    Result result = ctx.run().ask(range.scanOf(container));
    Map<String, V> found = new LinkedHashMap<>();
    for (var entry : result.getEntriesList()) {
      found.put(entry.getKey().toStringUtf8(), load(ctx, entry.getKey(), entry.getValue()));
    }
    return Collections.unmodifiableMap(found);
  }

  /** As a scan, in pages of the range's limit. The cursor is that of the previous page, if any. */
  public Page<V> page(Context ctx, Range range, Optional<String> cursor) {
    return query(ctx, range.query(), cursor);
  }

  Page<V> query(Context ctx, Query.Builder query, Optional<String> cursor) {
    cursor.ifPresent(query::setCursor);
    Result result = ctx.run().ask(Wire.on(container).setQuery(query));
    var rows =
        result.getEntriesList().stream()
            .map(row ->
                new Page.Row<>(
                    row.getKey().toStringUtf8(), load(ctx, row.getKey(), row.getValue())));
    return new Page<>(
        rows.toList(), result.hasCursor() ? Optional.of(result.getCursor()) : Optional.empty());
  }

  /** Locks one key, which need not have a value. */
  public LockedEntry<V> lock(Context ctx, String key) {
    ByteString encoded = Wire.text(key);
    return new LockedEntry<>(ctx.run().lock(container, List.of(encoded)), encoded, codec);
  }

  /** Locks different keys in one operation, so their order cannot cause a deadlock. */
  public LockedEntries<V> lockEach(Context ctx, List<String> keys) {
    List<ByteString> encoded = keys.stream().map(Wire::text).toList();
    HeldLock lock = ctx.run().lock(container, encoded);
    Map<String, Entry<V>> entries = new HashMap<>();
    for (ByteString key : encoded) {
      entries.put(key.toStringUtf8(), new Entry<>(lock, key, codec));
    }
    return new LockedEntries<>(lock, entries);
  }

  /** Locks the whole table. Its get, put, delete and scan then work under that lock. */
  public Locked lockAll(Context ctx) {
    return ctx.run().lockAll(container)::release;
  }

  private V load(Context ctx, ByteString key, ByteString stored) {
    return ctx.run().load(container, key, codec, stored);
  }

  /** The lock of one key. */
  public static final class LockedEntry<V> extends Entry<V> implements Locked {
    private LockedEntry(HeldLock lock, ByteString key, Codec<V> codec) {
      super(lock, key, codec);
    }

    /**
     * Returns if the condition is false. Otherwise the handler unwinds, and starts from the top
     * after {@link #signalAll}. An atomic command is undone then. Any other must have changed
     * nothing, and must hold no other lock.
     */
    public void waitWhile(Predicate<Optional<V>> condition) {
      lock.waitWhile(() -> condition.test(get()));
    }

    /**
     * Waits as {@link #waitWhile(Predicate)} does, with a timeout that counts from {@link
     * Context#decided}.
     *
     * @return whether the condition ended; the lock is held in both cases
     */
    public boolean waitWhile(Predicate<Optional<V>> condition, Duration timeout) {
      return lock.waitWhile(() -> condition.test(get()), timeout);
    }

    @Override
    public void close() {
      lock.release();
    }
  }

  /** The lock of several keys. */
  public static final class LockedEntries<V> implements Locked {
    private final HeldLock lock;
    private final Map<String, Entry<V>> entries;

    private LockedEntries(HeldLock lock, Map<String, Entry<V>> entries) {
      this.lock = lock;
      this.entries = entries;
    }

    /** The entry of one of the locked keys. */
    public Entry<V> entry(String key) {
      Entry<V> entry = entries.get(key);
      if (entry == null) {
        throw new IllegalArgumentException("the key `" + key + "` was not given to lockEach");
      }
      return entry;
    }

    @Override
    public void close() {
      lock.release();
    }
  }
}
