/** The messages between two threads. An item is an array that starts with its tag. */

export const toServer = {
  requests: 0,
  notices: 1,
  /** Asks whether a principal may have one more connection, counted across all threads. Answered with `admission`. */
  enter: 2,
  /** A principal's connection has closed. */
  leave: 3,
  /** A principal may have only one connection, so the other threads must close its older ones. */
  sole: 4,
  /** The result of a `call`. */
  reply: 5,
  /** The thread's measurements, in answer to a `tick`. */
  report: 6,
  /** A custom message from a thread that is not a gateway, such as the orchestrator. */
  custom: 7,
} as const;

export const toGateway = {
  events: 0,
  /**
   * The server has confirmed a cancel. It sends nothing more for that request, or for the subscription that it had
   * made.
   */
  cancelled: 1,
  /** The answer to `enter`. */
  admission: 2,
  /** The fraction of a principal's request rate limit that this thread may use. */
  share: 3,
  /** A principal has a newer connection in another thread. */
  replaced: 4,
  /** Calls a method of the gateway. */
  call: 5,
  /** Asks for a `report`. */
  tick: 6,
} as const;

export type Item = readonly [tag: number, ...content: unknown[]];
