/**
 * What all parts of the client build on: the environment that gives them sockets, time and randomness, the timers that run on it, and
 * the errors. May call protocol, and names a type of client/sealed. Its only I/O is a warning of the process.
 */
export { reportBackgroundError } from './background-errors.ts';
export type {
  Activity,
  ClientEnvironment,
  ClientLogger,
  ClientSocket,
  LearnedServers,
  ServerMemory,
  ServerSettings,
  SocketFailure,
  SocketHandlers,
  TimerHandle,
} from './environment.ts';
export {
  CancelledError,
  CircularWaitError,
  clientClosed,
  errorOf,
  FutureRejectedError,
  IdentityRefusedError,
  IdentityUnavailableError,
  OperationFailedError,
  outcomeUnknown,
  TimedOutError,
  UnansweredError,
} from './errors.ts';
export { CallbackTimer, isScheduled, Timers } from './timers.ts';
export type { Timed } from './timers.ts';
