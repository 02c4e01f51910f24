import { X509Certificate } from 'node:crypto';
import { checkServerIdentity } from 'node:tls';

/** A URL has an IPv6 address in brackets. */
export const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, '');

/** Whether a client that connects to the URL accepts the name in the first certificate of `pem`. */
export const isCertificateFor = (pem: string, url: string): boolean =>
  checkServerIdentity(hostOf(url), new X509Certificate(pem).toLegacyObject()) === undefined;
