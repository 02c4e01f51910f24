/** Notices the answers after which a client sends a request again. It hides them from its program, but later writes may then overtake. */
import type { FrameCodec } from '../../src/protocol/index.ts';

const temporaryCodes: ReadonlySet<string> = new Set([
  'UNAVAILABLE',
  'TOO_MANY_REQUESTS',
  'RATE_LIMITED',
  'SESSION_EXPIRED',
  'TIMED_OUT',
]);

export const noticingDeferrals = (codec: FrameCodec, onDeferral: () => void): FrameCodec => ({
  ...codec,
  decodeServerFrame: (bytes) => {
    const frame = codec.decodeServerFrame(bytes);
    if (frame.answers.some(({ body }) => body.kind === 'failed' && temporaryCodes.has(body.failure.code)))
      onDeferral();
    return frame;
  },
});
