/**
 * Where things are in the one ordered map of keys to bytes. All keys are ASCII; numbers in them have a fixed width,
 * so that their order is the order of the numbers.
 *
 *   batch/<lane>/<number>      the number of the last write batch, to detect lost writes (see batch-chain.ts)
 *   hard_state                 Raft's term, vote and commit index
 *   log/<index>                log entries
 *   meta/…                     single records: see `keys`
 *   meta/peer/<key>            what is remembered of peers
 *   state/<generation>/<key>   the state machine's records
 *
 * A generation here is one copy of the state. Each received snapshot is written into a new one.
 */
const numberDigits = 16;
const generationDigits = 8;

/** A half-open range of keys. */
export interface KeyRange {
  readonly from: string;
  readonly below: string;
}

const digits = (value: number, width: number): string => value.toString().padStart(width, '0');

/** '0' is the character after '/'. */
const under = (prefix: string): KeyRange => ({ from: `${prefix}/`, below: `${prefix}0` });

export const keys = {
  hardState: 'hard_state',
  /** See ledger.ts. */
  totals: 'meta/checksums',
  identity: 'meta/identity',
  /** How often the directory was opened. */
  starts: 'meta/run',
  /** The last of these starts that has kept totals. Without it, a loss of the totals would look like a directory that was stored without them. */
  lastStartWithTotals: 'meta/run_with_checksums',
  /** The incarnations (process lifetimes) of the server that have used it. */
  lineage: 'meta/lineage',
  /** If present, why the directory must no longer be used. */
  outdated: 'meta/outdated',
  generation: 'meta/generation',
  applied: 'meta/applied',
  /** The point after which the log starts. */
  logBase: 'meta/log_base',
} as const;

export const logPrefix = 'log/';
export const metaPrefix = 'meta/';
/** These keys are in the meta range, where versions that do not know them ignore them. */
export const peerPrefix = 'meta/peer/';
export const stateRange = under('state');
export const batchPrefix = (lane: string): string => `batch/${lane}/`;
/** The keys that begin with a prefix. All keys are ASCII. */
export const rangeOf = (prefix: string): KeyRange => ({ from: prefix, below: `${prefix}\x7f` });
export const wholeRange = rangeOf('');

export const logKey = (index: number): string => `${logPrefix}${digits(index, numberDigits)}`;
export const batchKey = (lane: string, number: number): string =>
  `${batchPrefix(lane)}${digits(number, numberDigits)}`;
export const statePrefix = (generation: number): string => `state/${digits(generation, generationDigits)}/`;
export const generationRange = (generation: number): KeyRange =>
  under(`state/${digits(generation, generationDigits)}`);

/** The generation that a state key belongs to. */
export const generationOf = (key: string): number | undefined => {
  const match = /^state\/(\d{8})\//.exec(key);
  return match === null ? undefined : Number(match[1]);
};
