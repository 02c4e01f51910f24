/** Posts a notification as a signed webhook, a Slack message or a Teams card. */
import { createHmac } from 'node:crypto';
import { escapeForTerminal } from '../../lib/text/index.ts';
import { fetchWith, messageWithCauses } from '../http/outgoing.ts';
import type { DeliveryResult } from './courier.ts';
import { linkOf, type Notification } from './notification.ts';
import { signingKeysOf, type HttpDestination } from './settings.ts';

const linkText = 'Open in the console';
/** Standard Webhooks recommends 15 to 30 s. */
const timeoutMs = 30_000;

const webhookBody = ({ type, atMs, title, text, data }: Notification, url: string): object => ({
  type,
  timestamp: new Date(atMs).toISOString(),
  data: { ...data, title, text, url },
});

const slackEscaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');

/** Letters and digits, which single `-.:'` may join, with optional punctuation around them: `web-1`, `(12:30),` or `can't`. */
const ordinaryWord = /^\(?[\p{L}\p{N}]+(?:[-.:'][\p{L}\p{N}]+)*[).,:;]*$/iu;
/** A host such as `www.example.com` becomes a link even without a scheme. */
const wwwHost = /www\d*\./iu;

const asInlineCode = (word: string): string => `\`${word.replaceAll('`', "'")}\``;

/**
 * Mattermost accepts Slack's messages, and renders Markdown, links and mentions everywhere except in code. So each word that could be
 * one of these is formatted as inline code.
 */
const withoutMarkup = (words: string): string =>
  escapeForTerminal(words).replaceAll(/\S+/g, (word) => {
    const isHarmless = ordinaryWord.test(word) && !wwwHost.test(word);
    return isHarmless ? word : asInlineCode(word);
  });

/** Slack finds no markup, links or mentions in `plain_text`. */
const slackBody = ({ title, text }: Notification, url: string): object => {
  const plain = (words: string, lengthMax: number): object => ({
    type: 'plain_text',
    text: Array.from(slackEscaped(escapeForTerminal(words)))
      .slice(0, lengthMax)
      .join(''),
    emoji: false,
  });
  return {
    // Chats that ignore blocks, such as Mattermost, show only this.
    text: slackEscaped([withoutMarkup(title), withoutMarkup(text), url].join('\n')),
    mrkdwn: false,
    parse: 'none',
    unfurl_links: false,
    blocks: [
      { type: 'header', text: plain(title, 150) },
      { type: 'section', text: plain(text, 3000) },
      {
        type: 'section',
        text: { type: 'mrkdwn', verbatim: true, text: `<${slackEscaped(url)}|${linkText}>` },
      },
    ],
  };
};

/** Turns `{{` into `{ {`, because Teams expands templates such as `{{DATE(…)}}` in any text. */
const withoutTemplates = (text: string): string => text.replaceAll(/\{(?=\{)/g, '{ ');

/** The text is in TextRun elements, because Teams would render Markdown in a TextBlock. */
const teamsBody = ({ title, text }: Notification, url: string): object => {
  const plain = (words: string, style: object = {}): object => ({
    type: 'RichTextBlock',
    inlines: [{ type: 'TextRun', text: withoutTemplates(escapeForTerminal(words)), ...style }],
  });
  const content = {
    $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
    type: 'AdaptiveCard',
    version: '1.4',
    body: [plain(title, { weight: 'Bolder', size: 'Medium' }), plain(text)],
    actions: [{ type: 'Action.OpenUrl', title: linkText, url }],
  };
  return {
    type: 'message',
    attachments: [{ contentType: 'application/vnd.microsoft.card.adaptive', contentUrl: null, content }],
  };
};

const bodies = { webhook: webhookBody, slack: slackBody, teams: teamsBody };

/** See https://www.standardwebhooks.com. The time is that of the attempt, because receivers refuse old ones. */
const signatureHeaders = (secret: string, id: string, body: string): Record<string, string> => {
  const timestamp = String(Math.floor(Date.now() / 1000));
  const signatures = (signingKeysOf(secret) ?? []).map(
    (key) => `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64')}`,
  );
  return { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': signatures.join(' ') };
};

/** A Retry-After header has either seconds or a date. Undefined if it is absent, invalid or not in the future. */
const retryAfterMsOf = (header: string | null): number | undefined => {
  const value = header ?? '';
  const isSeconds = /^\d+$/.test(value);
  const ms = isSeconds ? Number(value) * 1000 : Date.parse(value) - Date.now();
  return ms > 0 ? ms : undefined;
};

const adviceFor = (status: number): string => {
  if (status >= 300 && status < 400) return ': redirects are not followed, so set url to the final address';
  return [401, 403, 404, 410].includes(status) ? ': check the url and the secret' : '';
};

export interface DeliveryOptions {
  readonly consoleUrl: string;
  readonly proxy: string | undefined;
  readonly signal: AbortSignal;
  /** The recipients of a mail that need no further attempt. */
  readonly served?: readonly string[] | undefined;
}

export const post = async (
  destination: HttpDestination,
  notification: Notification,
  { consoleUrl, proxy, signal }: DeliveryOptions,
): Promise<DeliveryResult> => {
  const body = JSON.stringify(bodies[destination.type](notification, linkOf(notification, consoleUrl)));
  const headers = {
    'content-type': 'application/json',
    ...(destination.type === 'webhook' && signatureHeaders(destination.secret, notification.id, body)),
  };
  const fetch = fetchWith({
    ca: destination.ca,
    proxy: destination.use_proxy ? proxy : undefined,
    timeoutMs,
  });
  try {
    const response = await fetch(destination.url, { method: 'POST', headers, body, signal });
    if (response.ok) return { isDelivered: true };
    return {
      isDelivered: false,
      problem: `the destination answered with HTTP status ${response.status}${adviceFor(response.status)}`,
      // 410 Gone means that the destination was removed, so a retry cannot help.
      isFinal: response.status === 410,
      retryAfterMs: retryAfterMsOf(response.headers.get('retry-after')),
    };
  } catch (error) {
    return { isDelivered: false, problem: messageWithCauses(error) };
  }
};
