package io.smrcloud.internal;

import tools.jackson.core.JsonGenerator;
import tools.jackson.core.util.JsonGeneratorDelegate;

/** Writes floats with the fewest digits, since the host stores all digits that it gets. */
final class ShortestGenerator extends JsonGeneratorDelegate {
  ShortestGenerator(JsonGenerator generator) {
    super(generator, false);
  }

  @Override
  public JsonGenerator writeNumber(double value) {
    return writeNumber(Floats.shortest(value));
  }

  @Override
  public JsonGenerator writeNumber(float value) {
    return writeNumber(Floats.shortest(value));
  }

  @Override
  public JsonGenerator writeArray(double[] values, int offset, int length) {
    writeStartArray(values, length);
    for (int index = offset; index < offset + length; index++) {
      writeNumber(values[index]);
    }
    return writeEndArray();
  }
}
