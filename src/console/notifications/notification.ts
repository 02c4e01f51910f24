/**
 * A notification for a destination, such as a chat or a mailbox. It has only names, counts and fixed wording. Failure causes, approval
 * questions and command lines can contain output or secrets, so they appear only on the console page that it links to.
 */
import { createHash } from 'node:crypto';
import * as v from 'valibot';
import type { Destination } from './settings.ts';

/** The latest time that a Date can hold. */
const dateMsMax = 8.64e15;

export const notificationSchema = v.object({
  id: v.pipe(v.string(), v.regex(/^msg_[0-9a-f]{24}$/)),
  type: v.pipe(v.string(), v.regex(/^[a-z._]{1,64}$/)),
  /** When it happened, in cluster time. */
  atMs: v.pipe(v.number(), v.minValue(0), v.maxValue(dateMsMax)),
  title: v.string(),
  /** Whole sentences. */
  text: v.string(),
  /** The page in the console. */
  path: v.pipe(v.string(), v.regex(/^#\/[\w%./~?=-]*$/)),
  data: v.record(v.string(), v.union([v.string(), v.number(), v.array(v.string())])),
});

export type Notification = Readonly<v.InferOutput<typeof notificationSchema>>;

/** Pass only what is in the store, so that all consoles compute the same id. */
export const notificationId = (...identity: readonly (string | number)[]): string =>
  `msg_${createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 24)}`;

/** Also escapes the marks that `encodeURIComponent` leaves, which the schema does not allow in `path`. */
const encodeSegment = (segment: string): string =>
  encodeURIComponent(segment).replaceAll(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16)}`);

export const pagePathOf = (...segments: readonly string[]): string =>
  `#/${segments.map(encodeSegment).join('/')}`;

export const linkOf = ({ path }: Notification, consoleUrl: string): string =>
  `${consoleUrl.replace(/\/$/, '')}/${path}`;

export const isWantedBy = ({ events, plans }: Destination, { type, data }: Notification): boolean => {
  const wantsType = events === undefined || events.some((event) => event === type);
  const wantsPlan = plans === undefined || plans.some((plan) => plan === data['plan']);
  return wantsType && wantsPlan;
};

export const testNotification = (nowMs: number): Notification => ({
  id: notificationId('test', nowMs),
  type: 'test',
  atMs: nowMs,
  title: 'Test notification',
  text: 'The console can reach this destination.',
  path: pagePathOf(),
  data: {},
});
