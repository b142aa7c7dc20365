package io.smrcloud.client;

import org.bouncycastle.crypto.bls.BLS12_381G1;
import org.bouncycastle.crypto.bls.BLS12_381ProofOfPossession;
import org.bouncycastle.crypto.bls.BLS12_381Serialization;

/** The only class that needs Bouncy Castle, which is an optional dependency. */
final class Bls {
  private Bls() {}

  /** The library refuses the point at infinity, and points outside of their subgroup. */
  static void verify(byte[] key, byte[] message, byte[] signature) throws ProofException {
    try {
      var keyPoint = BLS12_381Serialization.decompressG1(key, BLS12_381G1.createCurve());
      var signaturePoint = BLS12_381Serialization.decompressG2(signature);
      if (!BLS12_381ProofOfPossession.verify(keyPoint, message, signaturePoint)) {
        throw new ProofException("the signature is not the service's over this reply");
      }
    } catch (IllegalArgumentException cause) {
      throw new ProofException("the key or the signature is not a point of its curve", cause);
    } catch (NoClassDefFoundError cause) {
      throw new IllegalStateException(
          "to verify proofs, add the dependency org.bouncycastle:bcprov-jdk18on:1.87", cause);
    }
  }
}
