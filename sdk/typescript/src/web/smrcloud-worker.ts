// The Web Worker that checks signatures of the service.

import { type Claim, isSigned } from "../bls.js";

onmessage = ({ data, ports: [port] }: MessageEvent<Claim>) => {
  try {
    port?.postMessage(isSigned(data));
  } catch {
    port?.postMessage(false);
  }
};
