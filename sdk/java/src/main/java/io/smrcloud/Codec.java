package io.smrcloud;

import com.google.protobuf.ByteString;

/** Converts between the values of a container and the bytes that the host stores. */
interface Codec<V> {
  Codec<byte[]> BYTES =
      new Codec<>() {
        @Override
        public ByteString encode(byte[] value) {
          return ByteString.copyFrom(value);
        }

        @Override
        public byte[] decode(ByteString stored) {
          return stored.toByteArray();
        }
      };

  ByteString encode(V value);

  V decode(ByteString stored);

  /** The value as its type encodes it again. Throws if a release must not continue with it. */
  default ByteString checkSample(ByteString stored) {
    return encode(decode(stored));
  }
}
