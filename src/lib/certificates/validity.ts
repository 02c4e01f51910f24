/** When a certificate or a revocation list is valid, and when it is due for renewal. */
import type { X509Certificate } from 'node:crypto';

/** In milliseconds since 1970. */
export interface Validity {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Clocks differ: a list or certificate that was signed just now may seem to be from the future. */
export const skewMs = 5 * 60_000;

export const validityOf = ({ validFrom, validTo }: X509Certificate): Validity => ({
  fromMs: Date.parse(validFrom),
  untilMs: Date.parse(validTo),
});

const dayMs = 24 * 3600 * 1000;
const noticeMsMax = 30 * dayMs;
/** Certificates that live for days are renewed by a program, at the latest when a third of their time is left. */
const noticeShare = 0.2;

/** From when on people are told about the end: 30 days before, or in the last fifth of a shorter life. */
const noticeFromMs = ({ fromMs, untilMs }: Validity): number =>
  untilMs - Math.min(noticeMsMax, noticeShare * Math.max(0, untilMs - fromMs));

export type ValidityState = 'valid' | 'ends soon' | 'expired' | 'not valid yet';

export const validityState = (validity: Validity, nowMs: number): ValidityState => {
  if (nowMs >= validity.untilMs) return 'expired';
  if (nowMs < validity.fromMs) return 'not valid yet';
  return nowMs >= noticeFromMs(validity) ? 'ends soon' : 'valid';
};
