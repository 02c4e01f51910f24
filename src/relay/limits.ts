import { limits as protocolLimits } from '../protocol/index.ts';

/** All limits of the relay. */
export const relayLimits = {
  /** Enough for a few days of writes without servers. */
  queueEntriesMax: 10_000,
  /** In memory and on disk. A single value may have 1 MiB. */
  queueBytesMax: 64 * 1024 * 1024,
  /** Outcomes of queued writes that programs can still ask for. They are on disk too, about 200 bytes each. */
  outcomesMax: 1_000,
  /**
   * For this long without a server, reads wait instead of using the cache. It covers a restart or a failover. Together with the 3 s
   * in which a silent server is detected, it must stay below the 10 s that the Puppet module allows a read.
   */
  reconnectMsMax: 5_000,
  cacheEntriesMax: 10_000,
  cacheBytesMax: 64 * 1024 * 1024,
  /** Cached keys that subscriptions keep up to date. Beyond this, the least recently requested keys are no longer followed. */
  followedKeysMax: 8_192,
  /** Keys that were requested together share one subscription. A connection may have 1,024, and the rest are left for watches. */
  followedGroupsMax: 512,
  /** Each can hold 16 MiB of changes that its program has not read. */
  watchesMax: 32,
  /** The streams of local programs. Each holds a connection, and another one while it is written to. */
  streamsMax: 200,
  /** Each holds a connection. A machine has few programs of this kind, such as a Puppet run. */
  leasesMax: 64,
  /** Programs that hold a turn or wait for one. Each reads the store every few seconds. */
  turnHoldersMax: 64,
  /** Each await of a local program holds a connection. */
  connectionsMax: 512,
  /** Fits the largest value even if JSON escapes each of its bytes as six (\u0000). */
  bodyBytesMax: 6 * protocolLimits.valueBytesMax + 64 * 1024,
  /** All bodies that are being read, together. */
  bodiesBytesMax: 32 * 1024 * 1024,
  headerBytesMax: 16 * 1024,
} as const;

export type RelayLimits = { readonly [name in keyof typeof relayLimits]: number };
