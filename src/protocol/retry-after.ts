/**
 * When a client may retry a server that was at capacity. Before the WebSocket is open, the server responds `503` with
 * `Retry-After: SECONDS`. Afterwards, the close reason starts with `retry-after=SECONDS`, optionally followed by '; ' and a
 * message. A frame cannot carry it, because older clients refuse unknown fields.
 */

/** A client never waits longer than this, whatever the server says. */
const retryAfterMsMax = 3_600_000;

/** HTTP knows only whole seconds. */
export const retryAfterSeconds = (ms: number): number => Math.ceil(ms / 1000);

export const reasonWithRetryAfter = (ms: number, text: string): string =>
  `retry-after=${retryAfterSeconds(ms)}; ${text}`;

/** From the reason of a close. Undefined: it names no time. */
export const retryAfterMsOfReason = (reason: string): number | undefined =>
  millisecondsOf(/^retry-after=([0-9]{1,9})(?:;|$)/.exec(reason)?.[1]);

/** From the HTTP field. A date, which HTTP also allows, is ignored, because clocks differ. */
export const retryAfterMsOfField = (field: string | undefined): number | undefined =>
  millisecondsOf(/^\s*([0-9]{1,9})\s*$/.exec(field ?? '')?.[1]);

const millisecondsOf = (seconds: string | undefined): number | undefined =>
  seconds === undefined ? undefined : Math.min(retryAfterMsMax, Number(seconds) * 1000);
