/** The times of a server's connections from which clients derive their own. */
const pingEveryMs = 15_000;

export const connectionTimes = {
  pingEveryMs,
  /** Either side gives a connection up after this much silence. */
  silenceMsMax: 3 * pingEveryMs,
  /** A busy server starts or refuses a handshake within this time. */
  handshakeWaitMs: 5_000,
};
