/**
 * The stored records of reruns. Readers ignore unknown fields. All times are cluster times.
 *
 * The compiler writes a `Draft` with the inputs of each catalog. When the node reports its Puppet run (`RunReport`), the orchestrator moves
 * them into the `NodeState`. For each PuppetDB input it writes a `Question`, whose `Answer` the PuppetDB service keeps up to date.
 */
import { limits, resolveTo, type Operation } from '../../protocol/index.ts';
import {
  byMember,
  converted,
  flag,
  futureKey,
  list,
  matching,
  object,
  oneOf,
  optional,
  readRecord,
  segment,
  text,
  wholeNumber,
  yesOrNo,
} from '../../protocol/schemas/index.ts';
import type { RecordReadResult, Schema } from '../../protocol/schemas/index.ts';
import { parsePattern } from '../../protocol/scopes/index.ts';
import { recordContentType } from '../plans/index.ts';

/**
 * Something that a Puppet run has read, with a digest of the value. A question is a collection of exported resources or a PuppetDB query,
 * named by its ID.
 */
export interface Input {
  readonly kind: 'key' | 'pattern' | 'question';
  readonly name: string;
  /** -1 if the read failed. */
  readonly digest: number;
}

/** The inputs of one compilation. They apply once the node reports a Puppet run with that catalog. */
export interface Draft {
  /** False if the compilation failed. */
  readonly complete: boolean;
  /** The catalog is for a noop run, so no `RunReport` will follow. */
  readonly noop?: true;
  /** If the Puppet run changes anything, the node needs one more. */
  readonly follow_up?: true;
  /** `inputs` may lack queries that ran before the compiler started to record them. */
  readonly missed_queries?: true;
  readonly inputs: readonly (Input & { readonly question?: Omit<Question, 'afterMs'> })[];
}

/** The fields of `nodes/NODE/runs/ID` that matter here. */
export interface RunReport {
  readonly outcome: string;
  /** `cached` is Puppet's `cached_catalog_status`. */
  readonly catalog: { readonly uuid?: string; readonly cached?: string };
  readonly counts?: { readonly changed: number };
  /** The run was given an environment other than the node's usual one. */
  readonly one_off_environment?: true;
}

export interface Question {
  /** Public, so it contains no filter or query text. */
  readonly label: string;
  /** The query, which the PuppetDB service decrypts. */
  readonly encrypted: string;
  /** The orchestrator needs an answer from this time or later, even if it is unchanged. */
  readonly afterMs: number;
}

/** One contribution to an answer: a node's rows in PuppetDB, or a key. */
export interface Source {
  /** Empty for rows that name no node. */
  readonly name: string;
  /** 0 once it is gone. */
  readonly digest: number;
  /** The digest before its last change. */
  readonly previous: number;
  /** When that change was noticed. 0 if it is part of the first answer. */
  readonly atMs: number;
  /** Describes a recent change. */
  readonly text?: string;
  /** When the run or deactivation that made the change was first noticed. It is the same in all answers that this run has changed. */
  readonly sinceMs?: number;
  /** Present while `digest` comes from a run that nobody meant for production. `meant` is the digest from the last run that was. */
  readonly trial?: { readonly kind: 'noop' | 'environment'; readonly meant: number };
  /** Present until PuppetDB has the report of a successful run with these rows. */
  readonly run?: 'running' | 'failed';
}

export interface Answer {
  /** PuppetDB was asked at this time or later. */
  readonly asOfMs: number;
  /** True for a collection of exported resources, where each node's own exports are ignored. False for a query. */
  readonly isCollection: boolean;
  readonly sources: readonly Source[];
  /** Why the question has no present answer. */
  readonly problem?: string;
  /** The resource types that the question asks for. */
  readonly types?: readonly string[];
  /** How many rows name no node. */
  readonly anonymousRows?: number;
  /** The first few resources that several nodes export under one title. */
  readonly duplicates?: readonly { readonly resource: string; readonly producers: readonly string[] }[];
}

/** PuppetDB's nodes. The service writes this before, or together with, any answer that reflects a change in it. */
export interface PuppetDbNodes {
  readonly activeCount: number;
  /** The deactivated and expired nodes. */
  readonly inactive: readonly string[];
}

/** Counts how many of a node's Puppet runs have followed a change to the same input. A long streak means a rerun loop. */
export interface Streak {
  /** The streak's id: a hash of the input and one source, or of the input alone if the streak counts the changes of all sources. */
  readonly cause: number;
  readonly count: number;
  /** The time of the last change that was counted. */
  readonly atMs: number;
  /** The source's digest after that change. */
  readonly digest?: number | undefined;
  /** How many Puppet runs other than reruns have followed that change. */
  readonly quietRuns: number;
}

export interface Rerun {
  /** The id of the plan run that carries out the rerun. */
  readonly id: string;
  readonly atMs: number;
  readonly reason: string;
  /** A hash of the input and source of each change that led to it. Empty if no input had changed. */
  readonly causes: readonly number[];
  /** A hash of the changed inputs, so that the same changes cause no second rerun. 0 once the node is up to date. */
  readonly fingerprint: number;
  readonly attempt: number;
  readonly end?: {
    readonly atMs: number;
    /** Absent if it succeeded. */
    readonly problem?: string;
    /** The node never reported an outcome. */
    readonly isLost?: true;
  };
}

interface Breakage {
  /** The `causes` of the rerun that broke the node. */
  readonly causes: readonly number[];
  /** The node's `health` before that rerun. */
  readonly health: number;
  /** When the node failed. */
  readonly atMs: number;
}

/** The value of `reruns/nodes/NODE`. */
export interface NodeState {
  /** Its last full agent run. */
  readonly run: { readonly revision: number; readonly atMs: number; readonly isOk: boolean };
  /** How far its last run with a draft got: 0 without a catalog, 1 with failed resources, 2 if it succeeded. */
  readonly health: number;
  /** The draft that `inputs` come from. */
  readonly draft: { readonly revision: number; readonly atMs: number };
  readonly inputs: readonly Input[];
  /**
   * Why the last run rules out a rerun: it was a noop run, it used a cached catalog or another environment, or its inputs were not recorded
   * or cannot be used.
   */
  readonly hold?: 'noop' | 'cached' | 'environment' | 'unrecorded' | 'unusable' | undefined;
  /** Why it needs one more run although no input has changed. */
  readonly extraRun?: 'follow_up' | 'missed_queries' | undefined;
  readonly streaks: readonly Streak[];
  /** Set when a rerun lowers the node's `health`, until it has recovered. */
  readonly broken?: Breakage | undefined;
  /** The node's latest rerun. */
  readonly rerun?: Rerun | undefined;
  /** Why each of the node's last few reruns was started, by the id of its Puppet run. */
  readonly reasons: readonly { readonly run: string; readonly reason: string }[];
}

export const recordReader =
  <T>(what: string, schema: Schema<T>) =>
  (value: Uint8Array = new Uint8Array(0)): RecordReadResult<T> =>
    readRecord(value, { what, bytesMax: limits.valueBytesMax, depthMax: 16 }, schema);

/** A write that succeeds only if the key still has `revision`, or, if that is undefined, is still absent. */
export const recordWrite = (
  key: string,
  record: object,
  revision: number | undefined,
): Extract<Operation, { readonly kind: 'resolve' }> =>
  resolveTo(key, new TextEncoder().encode(JSON.stringify(record)), {
    contentType: recordContentType,
    supersede: true,
    preconditions: revision === undefined ? { ifAbsent: true } : { ifRevision: revision },
  });

const whole = wholeNumber(0);
const digest = wholeNumber(-1);
const pattern = matching((given) => parsePattern(given).ok, 'a key pattern');

// The Puppet module writes an input as `{ key: 'a/b', digest: 3 }`, which is read as `{ kind: 'key', name: 'a/b', digest: 3 }`.
// Patterns and questions are written likewise. `byMember` chooses the schema by looking at one member of the object.
const keyInput = converted(object({ key: futureKey, digest }), (fields): Input => ({
  kind: 'key',
  name: fields.key,
  digest: fields.digest,
}));
const patternInput = converted(object({ pattern, digest }), (fields): Input => ({
  kind: 'pattern',
  name: fields.pattern,
  digest: fields.digest,
}));
const keyOrPatternInput = byMember('key', (key) => (key === undefined ? patternInput : keyInput));
const questionInput = converted(
  object({ question: segment, digest, label: text, encrypted: text }),
  ({ label, encrypted, ...fields }): Draft['inputs'][number] => ({
    kind: 'question',
    name: fields.question,
    digest: fields.digest,
    question: { label, encrypted },
  }),
);

export const readDraft = recordReader<Draft>(
  'the draft',
  object({
    complete: yesOrNo,
    noop: flag,
    follow_up: flag,
    missed_queries: flag,
    inputs: list(byMember('question', (id) => (id === undefined ? keyOrPatternInput : questionInput))),
  }),
);

/** Reads the inputs that the agent itself reports. It refuses questions, since a node must not make the PuppetDB service run queries. */
export const readRunInputs = recordReader('the run', object({ inputs: list(keyOrPatternInput) }));

/** Accepts only full agent runs, which are those with `inputs`. */
export const readRunReport = recordReader<RunReport>(
  'the run',
  object({
    // The list only has to exist. It is reduced to its length to save memory; `readRunInputs` parses it when it is needed.
    inputs: converted(list(object({})), ({ length }) => length),
    outcome: text,
    catalog: object({ uuid: optional(text), cached: optional(text) }),
    counts: optional(object({ changed: whole })),
    one_off_environment: flag,
  }),
);

export const readQuestion = recordReader<Question>(
  'the question',
  object({ label: text, encrypted: text, afterMs: whole }),
);

export const readAnswer = recordReader<Answer>(
  'the answer',
  object({
    asOfMs: whole,
    isCollection: yesOrNo,
    sources: list(
      object({
        name: text,
        digest: whole,
        previous: whole,
        atMs: whole,
        text: optional(text),
        sinceMs: optional(whole),
        trial: optional(object({ kind: oneOf(['noop', 'environment']), meant: whole })),
        run: optional(oneOf(['running', 'failed'])),
      }),
    ),
    problem: optional(text),
    types: optional(list(text)),
    anonymousRows: optional(whole),
    duplicates: optional(list(object({ resource: text, producers: list(text) }))),
  }),
);

export const readPuppetDbNodes = recordReader<PuppetDbNodes>(
  'the list of nodes',
  object({ activeCount: whole, inactive: list(text) }),
);

export const readServiceHealth = recordReader('the status', object({ problem: optional(text) }));

export const readNodeState = recordReader<NodeState>(
  'the state',
  object({
    run: object({ revision: whole, atMs: whole, isOk: yesOrNo }),
    health: whole,
    draft: object({ revision: whole, atMs: whole }),
    // Keys and the IDs of questions are valid patterns too.
    inputs: list(object({ kind: oneOf(['key', 'pattern', 'question']), name: pattern, digest })),
    hold: optional(oneOf(['noop', 'cached', 'environment', 'unrecorded', 'unusable'])),
    extraRun: optional(oneOf(['follow_up', 'missed_queries'])),
    streaks: list(
      object({ cause: whole, count: whole, atMs: whole, digest: optional(whole), quietRuns: whole }),
    ),
    broken: optional(object({ causes: list(whole), health: whole, atMs: whole })),
    rerun: optional(
      object({
        id: segment,
        atMs: whole,
        reason: text,
        causes: list(whole),
        fingerprint: whole,
        attempt: whole,
        end: optional(object({ atMs: whole, problem: optional(text), isLost: flag })),
      }),
    ),
    reasons: list(object({ run: text, reason: text })),
  }),
);
