/** One attempt to deliver a notification, to any type of destination. */
import type { Attempt } from './courier.ts';
import { post, type Sending } from './http.ts';
import type { Notification } from './notification.ts';
import type { Destination } from './settings.ts';

export const send = async (
  destination: Destination,
  notification: Notification,
  sending: Sending,
): Promise<Attempt> =>
  destination.type === 'mail'
    ? (await import('./mail.ts')).mail(destination, notification, sending)
    : post(destination, notification, sending);
