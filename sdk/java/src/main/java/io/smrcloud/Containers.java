package io.smrcloud;

import io.smrcloud.proto.Container.Kind;
import io.smrcloud.proto.Sample;
import java.util.ArrayList;
import java.util.List;

/** Declares the containers of an application, and keeps their codecs to read samples. */
final class Containers {
  private final Application app;
  private final List<Codec<?>> codecs = new ArrayList<>();

  Containers(Application app) {
    this.app = app;
  }

  <V> Table<V> table(String name, Codec<V> json) {
    return new Table<>(declare(name, Kind.TABLE, json), new NotNullCodec<>(json));
  }

  <V> Cell<V> cell(String name, Codec<V> json, V first) {
    return new Cell<>(declare(name, Kind.CELL, json), json, first);
  }

  <V> EventStream<V> stream(String name, Codec<V> json) {
    app.editable().setVersion(Application.TYPED_PROTOCOL_VERSION);
    return new EventStream<>(app, declare(name, Kind.STREAM, json), json);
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

  /** Throws if a value does not fit the type of its container. */
  void read(Sample sample) {
    for (var entry : sample.getEntriesList()) {
      codecs.get(sample.getContainer()).checkSample(entry.getValue());
    }
  }
}
