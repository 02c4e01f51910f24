/** What programs import from `futurestore`. `index.ts` adds what only the other modules use. */
export { Client } from './client.ts';
export type {
  Alternatives,
  AwaitManyOptions,
  AwaitOptions,
  AwaitedAlternative,
  FutureOfEach,
} from './awaits.ts';
export { claimKey } from './claims.ts';
export type { Claim, ClaimOptions, ClaimPort, ClaimResult } from './claims.ts';
export type { Lock, LockOptions } from './locks.ts';
export type { RegisterOptions, Registration } from './registrations.ts';
export { consoleToken, endConsoleLogin, isConsoleUrl } from './console-login.ts';
export type { ConsoleLogin, ConsoleToken } from './console-login.ts';
export type {
  AccessChange,
  ApplyPoliciesOptions,
  ClientOptions,
  ClientState,
  CloseOptions,
  DrainServerOptions,
  GetOptions,
  ListOptions,
  ListPage,
  MirrorOptions,
  NewMember,
  RebalanceOptions,
  RevokeOptions,
  SnapshotOptions,
  SubscribeOptions,
  TransferOptions,
  WaitsOptions,
} from './options.ts';
export type { SubscriptionEvent } from './change-buffer.ts';
export type {
  ClientEnvironment,
  ClientLogger,
  ClientSocket,
  LearnedServers,
  ServerMemory,
  ServerSettings,
  SocketFailure,
  SocketHandlers,
  TimerHandle,
} from './base/index.ts';
export {
  CancelledError,
  CircularWaitError,
  FutureRejectedError,
  IdentityRefusedError,
  OperationFailedError,
  TimedOutError,
} from './base/index.ts';
export type { AnnouncedWait, WaitVerdict } from './announced-wait.ts';
export type { BlockingOptions } from './blocking.ts';
export type { TokenSource } from './connection/index.ts';
export { Mirror } from './mirror.ts';
export type { HeldKey, Ttls } from './mirror-renewals.ts';
export type { MirrorPort, MirrorSource, MirrorState } from './mirror.ts';
export { openTunnel, proxyProblem, requestRoute, shownProxy } from './connection/index.ts';
export { connect, connectWithProfile } from './node-environment.ts';
export type { ConnectOptions } from './node-environment.ts';
export {
  BatchBuilder,
  declareOperation,
  deleteOperation,
  rejectOperation,
  resolveOperation,
  touchOperation,
} from './operations.ts';
export type {
  ConditionOptions,
  DeclareOptions,
  Reason,
  RejectOptions,
  ResolveOptions,
  SealOptions,
  Value,
} from './operation-options.ts';
export { loadProfile, relayOfProfile, sectionOfProfile } from './profile.ts';
export type { Profile, ProfileSection } from './profile.ts';
export type { RequestOptions, WriteName, WriteOptions } from './requests.ts';
export type { SeenStore } from './rewinds.ts';
export type { LastingSession } from './session.ts';
export type { SealedResult } from './sealed/index.ts';
export type {
  IncomingStream,
  Stream,
  StreamAcceptor,
  StreamChunk,
  StreamHandler,
  StreamRequest,
} from './streams/types.ts';
export type { Subscription } from './subscription.ts';
export { takeTurn } from './turns.ts';
export type { Turn, TurnOptions } from './turns.ts';
export {
  advanceTurn,
  isTransient,
  readNodeTurn,
  turnBusyMs,
  turnQueuedMs,
  turnRetryMs,
  whyBusy,
  whyQueued,
} from './turn-port.ts';
export type { TurnPort, TurnStore } from './turn-port.ts';
export { bytesOf, jsonOf, textOf } from './values.ts';
export type { WaitingRecord } from '../protocol/waiting/index.ts';
export { FuturestoreError, errorDefinitions } from '../protocol/index.ts';
export type {
  AccessState,
  ClusterStatus,
  DrainStanding,
  ErrorCode,
  Future,
  FutureState,
  Member,
  MemberList,
  MemberStatus,
  Operation,
  OpenAwait,
  OperationResult,
  Position,
  Rebalanced,
  Rejection,
  Sealed,
  Revocation,
  RevocationRecord,
  ServerShare,
  SilentServer,
  SnapshotReadPart,
  WaitsPage,
  WriteResult,
} from '../protocol/index.ts';
