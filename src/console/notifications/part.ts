/**
 * Notifications: webhooks, Slack, Teams and mail.
 *
 * Guarantees:
 * - Each is delivered at least once, with one id, whichever consoles or servers die, if the destination accepts it within three days and
 *   does not report that it is gone.
 * - Only the console's settings name destinations. Nothing in the store, and no redirect, can add one.
 * - No notification or log line contains a secret, a parameter or output.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitBriefly, type StartPart } from '../part.ts';
import type { ConsoleSettings } from '../settings.ts';
import { conditionObserver } from './conditions.ts';
import { Courier, type DeliveryResult } from './courier.ts';
import { testNotification } from './notification.ts';
import { send } from './send.ts';
import type { Destination } from './settings.ts';

export const startNotifications: StartPart = (host) => {
  if (host.kind === 'local') return {};
  const { settings, own, logger, signal } = host;
  setMaxListeners(0, signal);
  const now = (): number => performance.now();
  const observe = conditionObserver(() => own.source().notificationInputs(), now);
  const sending = { consoleUrl: settings.url, proxy: settings.proxy };
  const running = Object.entries(settings.notifications).map(([name, destination]) =>
    new Courier({
      name,
      destination,
      client: () => own.client,
      observe,
      send: (notification, stop, served) =>
        send(destination, notification, { ...sending, signal: stop, served }),
      logger,
      now,
      sleep: (ms) => sleep(ms, undefined, { signal }).catch(() => undefined),
      random: Math.random,
      signal,
    }).run(),
  );
  return { close: () => waitBriefly(Promise.all(running)) };
};

/** Sends a test message directly, without the outbox or any server. */
export const sendTestNotification = (
  { url, proxy }: Pick<ConsoleSettings, 'url' | 'proxy'>,
  destination: Destination,
): Promise<DeliveryResult> =>
  send(destination, testNotification(Date.now()), {
    consoleUrl: url,
    proxy,
    signal: new AbortController().signal,
  });
