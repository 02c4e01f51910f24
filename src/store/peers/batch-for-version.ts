/** Adapts a batch of messages for a peer with an older protocol version, which would close the link if it got an unknown field. */
import type { Message } from '../raft/index.ts';
import type { PeerBatch } from './types.ts';
import {
  backupsSince,
  foundingSince,
  graceClockSince,
  healthSince,
  policyChecksSince,
  policyDigestSince,
  sessionHoldSince,
  sizeLimitSince,
  unansweredHeartbeatsSince,
  waitsSince,
  wallTimeSince,
} from './versions.ts';

/** The batch without the fields that `version` does not know. Each `…Since` constant is the version that introduced a feature. */
export const batchForVersion = (original: PeerBatch, version: number): PeerBatch => {
  let batch = original;
  if (version < wallTimeSince && batch.wallTimeMs !== undefined) {
    const { wallTimeMs: _time, ...rest } = batch;
    batch = rest;
  }
  if (version < sizeLimitSince && batch.status?.storeBytesMax !== undefined) {
    const { storeBytesMax: _limit, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < backupsSince && batch.status?.backupAtMs !== undefined) {
    const { backupAtMs: _time, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < policyDigestSince && batch.status?.policyDigest !== undefined) {
    const { policyDigest: _digest, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < healthSince && batch.status?.health !== undefined) {
    const { health: _health, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < wallTimeSince && batch.status !== undefined) {
    // Warnings were introduced together with the wall time.
    const { wallTimeMs: _time, warnings: _warnings, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < sessionHoldSince && batch.status?.holdsSessions) {
    const { holdsSessions: _holds, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < graceClockSince && batch.status?.graceClock !== undefined) {
    const { graceClock: _clock, ...status } = batch.status;
    batch = { ...batch, status };
  }
  if (version < waitsSince && (batch.waitsQuestion !== undefined || batch.waitsAnswer !== undefined)) {
    const { waitsQuestion: _question, waitsAnswer: _answer, ...rest } = batch;
    batch = rest;
  }
  if (
    version < policyChecksSince &&
    (batch.policyQuestion !== undefined || batch.policyAnswer !== undefined)
  ) {
    const { policyQuestion: _question, policyAnswer: _answer, ...rest } = batch;
    batch = rest;
  }
  if (version < unansweredHeartbeatsSince) batch = { ...batch, raft: batch.raft.map(requiringAnswer) };
  return version < foundingSince ? withoutFounding(batch) : batch;
};

const withoutFounding = (original: PeerBatch): PeerBatch => {
  const batch = { ...original, raft: original.raft.map(withoutFounders) };
  if (batch.status === undefined) return batch;
  const { listed: _listed, ...status } = batch.status;
  return { ...batch, status };
};

const withoutFounders = (message: Message): Message => {
  if (message.kind !== 'append_request' || message.founders === undefined) return message;
  const { founders: _founders, ...rest } = message;
  return rest;
};

/** In older versions, every heartbeat is answered. */
const requiringAnswer = (message: Message): Message =>
  message.kind === 'heartbeat_request' && message.needsNoAnswer
    ? { ...message, needsNoAnswer: false }
    : message;
