package io.smrcloud;

import io.smrcloud.proto.Container.Kind;
import io.smrcloud.proto.Converted;
import io.smrcloud.proto.Sample;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import tools.jackson.core.JacksonException;

/** Declares the containers of an application, and keeps their codecs to read samples. */
final class Containers {
  private final Application app;
  private final List<Codec<?>> codecs = new ArrayList<>();

  Containers(Application app) {
    this.app = app;
  }

  <V> Table<V> table(String name, JsonCodec<V> json) {
    int container = declare(name, Kind.TABLE, json);
    Schemas.standalone(json.type())
        .ifPresent(app.editable().getContainersBuilder(container)::setRowSchema);
    return new Table<>(this, container, new CheckedCodec<>(name, new NotNullCodec<>(json)));
  }

  <V> Index<V> index(
      Table<V> table, int container, io.smrcloud.proto.Index.Builder index, String[] paths) {
    var declared = app.editable().getContainersBuilder(container);
    String place = "index `" + index.getName() + "` of `" + declared.getName() + "`";
    if (!(codecs.get(container) instanceof JsonCodec<?> row)) {
      throw new IllegalArgumentException(place + ": a table of bytes has no fields");
    }
    var fields = Arrays.stream(paths).map(path -> new IndexedField(row, path, place)).toList();
    for (IndexedField field : fields) {
      for (var found : Defaults.of(row, field)) {
        index.addDefaults(found.setField(index.getFieldsCount()));
      }
      index.addFields(field.pointer()).addOrders(field.order());
    }
    return new Index<>(table, declared.addIndexes(index).getIndexesCount() - 1, place, fields);
  }

  <V> Cell<V> cell(String name, Codec<V> json, V first) {
    return new Cell<>(declare(name, Kind.CELL, json), new CheckedCodec<>(name, json), first);
  }

  <V> EventStream<V> stream(String name, JsonCodec<V> json) {
    return new EventStream<>(
        app,
        declare(name, Kind.STREAM, json),
        json.type(),
        new CheckedCodec<>(name, json.forEvents()));
  }

  /** Declares a container whose values are not JSON, and returns its index. */
  int declare(String name, Kind kind) {
    return declare(name, kind, Codec.BYTES);
  }

  private int declare(String name, Kind kind, Codec<?> codec) {
    app.editable().addContainersBuilder().setName(name).setKind(kind).setJson(codec != Codec.BYTES);
    codecs.add(codec);
    return codecs.size() - 1;
  }

  /** The values as their type encodes them again. Throws if one does not fit that type. */
  Converted read(Sample sample, Kind kind) {
    return read(codecs.get(sample.getContainer()), sample, kind);
  }

  private static <V> Converted read(Codec<V> codec, Sample sample, Kind kind) {
    var converted = Converted.newBuilder();
    for (var entry : sample.getEntriesList()) {
      var again = converted.addEntriesBuilder().setValue(entry.getValue());
      try {
        V value = codec.checkSample(entry.getValue());
        // A type may read a value that it cannot write.
        if (sample.getEncodesAgain()) {
          again.setValue(codec.encode(value));
        }
      } catch (JacksonException failure) {
        // A program only writes its events, so their type may be one that no JSON fits.
        if (kind != Kind.STREAM || !Omissions.isOfWriteOnlyPart(failure)) {
          throw failure;
        }
      }
    }
    return converted.build();
  }
}
