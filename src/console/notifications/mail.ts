/** Sends a notification as plain-text mail. */
import { hostname } from 'node:os';
import { domainToASCII } from 'node:url';
import { createTransport, type NodemailerError } from 'nodemailer';
import { trusting } from '../../lib/certificates/index.ts';
import { escapeForTerminal } from '../../lib/text/index.ts';
import type { DeliveryResult } from './courier.ts';
import type { DeliveryOptions } from './http.ts';
import { linkOf, type Notification } from './notification.ts';
import type { MailDestination } from './settings.ts';

/** RFC 5321, 4.5.3.2.6: a server may take this long to confirm a message. Giving up earlier would send copies. */
const responseTimeoutMs = 10 * 60_000;
/** Ends an attempt with a server that keeps responding, but never finishes. */
const timeoutMs = 15 * 60_000;

const advice: Readonly<Record<string, string>> = {
  EAUTH: 'the mail server refused the login: check user and password',
  ETLS: 'TLS with the mail server failed: check tls and ca',
  EENVELOPE: 'the mail server refused the sender or the recipients',
  EMESSAGE: 'the mail server refused the message',
  EDNS: 'the name of the mail server cannot be resolved',
  ETIMEDOUT: 'the mail server did not respond in time',
};

const adviceFor = ({ code = '', command = '', response = '' }: NodemailerError, greeting: string): string => {
  // Exchange Online's responses when password logins are off. The text is matched too, because 5.7.139 can also mean a wrong password.
  if (/\b5\.7\.30 Basic|\b5\.7\.139 .*(disabled|security defaults)/i.test(response))
    return 'the mail server does not accept passwords: send through a relay or a connector, without user and password';
  // Postfix reports a refused greeting only when it gets a recipient, so the response is searched as well as the failed command.
  if (/\b(EHLO|HELO)\b/i.test(`${command} ${response}`))
    return `the mail server refused the greeting ${greeting}: set helo to a host name that it accepts`;
  return advice[code] ?? 'the connection to the mail server failed';
};

/** The part of an error that is safe to show. That excludes the text of the server's response, which can repeat what it was sent. */
const safeDetailOf = ({
  code = 'unknown error',
  responseCode,
  message,
  response,
}: NodemailerError): string => {
  if (response !== undefined) return `SMTP status ${responseCode ?? 'unknown'}`;
  const isNetworkError = ['ESOCKET', 'ETLS', 'EDNS'].includes(code);
  return isNetworkError ? escapeForTerminal(message) : code;
};

const problemOf = (error: NodemailerError, greeting: string): string =>
  `${adviceFor(error, greeting)} (${safeDetailOf(error)})`;

const dottedHostName = /^([a-z\d-]+\.)+[a-z][a-z\d-]*$/i;
const localHostName = /^localhost\.|\.local(domain|host)$/i;

const isFullHostName = (name: string): boolean => dottedHostName.test(name) && !localHostName.test(name);

/** The host name for SMTP's EHLO greeting. It prefers a fully qualified name, because strict servers refuse any other. */
export const greetingOf = (
  { helo, from }: Pick<MailDestination, 'helo' | 'from'>,
  consoleUrl: string,
  machine: string,
): string =>
  helo ??
  [machine, new URL(consoleUrl).hostname, domainToASCII(from.split('@')[1] ?? '')].find(isFullHostName) ??
  machine;

/** Breaks up `=?`, because mail programs would decode `=?charset?…?=` in a title as encoded text. */
const subjectOf = ({ title }: Notification): string =>
  `[Futurestore] ${escapeForTerminal(title).replaceAll('=?', '= ?')}`;

/** As the mail library writes an address into the envelope, but in lower case. */
const comparable = (address: string): string => address.replace(/[^@]+$/, domainToASCII).toLowerCase();

/** For a message that has reached some of `to`. Only a temporary refusal (4xx), such as greylisting, is retried. */
const resultOf = (refusals: readonly NodemailerError[], to: readonly string[]): DeliveryResult => {
  if (refusals.length === 0) return { isDelivered: true };
  const refused = refusals.map(({ recipient, responseCode }) => `${recipient} (${responseCode})`);
  const problem = `the mail server refused ${refused.join(', ')}`;
  const deferred = refusals.flatMap(({ recipient = '', responseCode = 0 }) =>
    responseCode >= 500 ? [] : comparable(recipient),
  );
  if (deferred.length === 0) return { isDelivered: true, problem };
  return { isDelivered: false, problem, served: to.filter((one) => !deferred.includes(comparable(one))) };
};

export const mail = async (
  destination: MailDestination,
  notification: Notification,
  { consoleUrl, signal, served = [] }: DeliveryOptions,
): Promise<DeliveryResult> => {
  const { server, tls, ca, user, password, from, to } = destination;
  const recipients = to.filter((address) => !served.includes(address));
  // The deferred recipients have been removed from the settings.
  if (recipients.length === 0) return { isDelivered: true };
  const name = greetingOf(destination, consoleUrl, hostname());
  const transport = createTransport({
    name,
    socketTimeout: responseTimeoutMs,
    // A busy server does not close its side, which would delay the console's exit.
    socketCloseTimeout: 0,
    host: server.host,
    port: server.port,
    secure: tls === 'implicit',
    requireTLS: tls === 'starttls',
    ignoreTLS: tls === 'none',
    ...(ca !== undefined && { tls: trusting(ca) }),
    ...(user !== undefined && { auth: { user, pass: password } }),
  });
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  const timer = setTimeout(abort, timeoutMs);
  signal.addEventListener('abort', abort);
  if (signal.aborted) abort();
  try {
    const { rejectedErrors = [] } = await transport.sendMail({
      from,
      to: [...to],
      envelope: { from, to: recipients },
      subject: subjectOf(notification),
      text: `${escapeForTerminal(notification.text)}\n\n${linkOf(notification, consoleUrl)}\n`,
      messageId: `<${notification.id}@futurestore.invalid>`,
      headers: { 'Auto-Submitted': 'auto-generated', 'X-Futurestore-Event': notification.type },
      signal: stop.signal,
    });
    return resultOf(rejectedErrors, to);
  } catch (error) {
    // The library throws if all recipients of this attempt are refused, but the others have the message already.
    const { rejectedErrors } = error as NodemailerError;
    if (served.length > 0 && rejectedErrors !== undefined) return resultOf(rejectedErrors, to);
    const problem = stop.signal.aborted
      ? `the mail server did not accept the message within ${timeoutMs / 60_000} minutes`
      : problemOf(error as NodemailerError, name);
    return { isDelivered: false, problem };
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
    transport.close();
  }
};
