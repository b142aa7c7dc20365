package io.smrcloud;

import com.google.protobuf.ByteString;
import io.smrcloud.proto.Convert;
import io.smrcloud.proto.Converted;
import io.smrcloud.proto.Migration;
import io.smrcloud.proto.Rename;
import java.util.HashMap;
import java.util.Map;
import tools.jackson.core.type.TypeReference;

/**
 * The changes of an application's containers. Declare them oldest first, and keep them in later
 * versions. Each runs once, when the first release that has its name begins. It names containers as
 * they are called at its turn.
 */
public final class Migrations {
  private final Application app;
  private final Map<Integer, Conversion<?, ?>> conversions = new HashMap<>();

  Migrations(Application app) {
    this.app = app;
  }

  /** Removes a container. There is no way back across this migration. */
  public void drop(String name, String container) {
    declare(name).setDrop(container);
  }

  /** Gives a container another name. */
  public void rename(String name, String from, String to) {
    declare(name).setRename(Rename.newBuilder().setFrom(from).setTo(to));
  }

  /** Gives each value of a JSON table or cell a new form. */
  public <O, N> Conversion<O, N> convert(
      String name, String container, Class<O> from, Class<N> to, Change<O, N> forward) {
    return declareJson(name, container, JsonCodec.of(from), JsonCodec.of(to), forward);
  }

  /** Converts values of generic types, such as {@code List<String>}. */
  public <O, N> Conversion<O, N> convert(
      String name,
      String container,
      TypeReference<O> from,
      TypeReference<N> to,
      Change<O, N> forward) {
    return declareJson(name, container, JsonCodec.of(from), JsonCodec.of(to), forward);
  }

  /** Converts the values of an {@link Application#bytesTable}. */
  public Conversion<byte[], byte[]> convertBytes(
      String name, String table, Change<byte[], byte[]> forward) {
    var convert = Convert.newBuilder().setContainer(table);
    return declare(name, convert, new Direction<>(Codec.BYTES, Codec.BYTES, forward));
  }

  /**
   * Converts one entry; the key of a cell is empty. Null removes the entry. The code may use the
   * declared containers, but neither wait nor start commands. An exception fails the release, and
   * the earlier state and program stay.
   */
  @FunctionalInterface
  public interface Change<F, T> {
    T apply(Context ctx, String key, F value) throws Exception;
  }

  /** A declared conversion. */
  public final class Conversion<O, N> {
    private final int index;
    private final Direction<O, N> forward;
    private Direction<N, O> back;

    private Conversion(int index, Direction<O, N> forward) {
      this.index = index;
      this.forward = forward;
    }

    /** Declares the way back, which a rollback across the migration needs. */
    public void reverse(Change<N, O> reverse) {
      app.editable().getMigrationsBuilder(index).getConvertBuilder().setHasReverse(true);
      back = new Direction<>(forward.to(), forward.from(), reverse);
    }
  }

  Converted run(Context ctx, io.smrcloud.proto.Batch batch) throws Exception {
    Conversion<?, ?> conversion = conversions.get(batch.getMigration());
    Direction<?, ?> direction = batch.getReverse() ? conversion.back : conversion.forward;
    var converted = Converted.newBuilder();
    for (var entry : batch.getEntriesList()) {
      ctx.reseedForRow(entry.getKey());
      ByteString value = direction.apply(ctx, entry.getKey().toStringUtf8(), entry.getValue());
      var changed = converted.addEntriesBuilder();
      if (value != null) {
        changed.setValue(value);
      }
    }
    return converted.build();
  }

  private record Direction<F, T>(Codec<F> from, Codec<T> to, Change<F, T> change) {
    ByteString apply(Context ctx, String key, ByteString stored) throws Exception {
      T value = change.apply(ctx, key, from.decode(stored));
      return value == null ? null : to.encode(value);
    }
  }

  private <O, N> Conversion<O, N> declareJson(
      String name, String container, Codec<O> from, Codec<N> to, Change<O, N> forward) {
    var convert = Convert.newBuilder().setContainer(container).setJson(true);
    return declare(
        name,
        convert,
        new Direction<>(
            new CheckedCodec<>(container, from), new CheckedCodec<>(container, to), forward));
  }

  private <O, N> Conversion<O, N> declare(
      String name, Convert.Builder convert, Direction<O, N> forward) {
    declare(name).setConvert(convert);
    var conversion = new Conversion<>(app.editable().getMigrationsCount() - 1, forward);
    conversions.put(conversion.index, conversion);
    return conversion;
  }

  private Migration.Builder declare(String name) {
    return app.editable().addMigrationsBuilder().setName(name);
  }
}
