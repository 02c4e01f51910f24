/**
 * How a server says that a connection came without a client certificate. A client that has sent one concludes that a proxy has dropped it.
 * Servers of every release use these words, so they must not change.
 */
export const missingCertificateTexts = {
  /** In the body of the status 401, if no realm accepts tokens. */
  atUpgrade: 'a client certificate from one of the realms is required',
  /** In the reason of the close code 4501, if a token could have replaced it. */
  atHello: 'the client has no certificate, and its hello has no token',
};
