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
  orElse,
  readRecord,
  segment,
  text,
  wholeNumber,
  yesOrNo,
} from '../../protocol/schemas/index.ts';
import type { RecordReadResult, Schema } from '../../protocol/schemas/index.ts';
import { parsePattern } from '../../protocol/scopes/index.ts';
import { recordContentType } from '../plans/records/index.ts';

/**
 * Something that a Puppet run has read, with a digest of the value. A question is a collection of exported resources or a PuppetDB query,
 * named by its ID.
 */
export interface Input {
  readonly kind: 'key' | 'pattern' | 'question';
  readonly name: string;
  /** -1 if the read failed. */
  readonly digest: number;
  /** For a steady question: for an answer with and without `omitsMeasurements`, unless both are equal. `digest` is one of the two. */
  readonly digests?: { readonly steady: number; readonly full: number } | undefined;
}

/**
 * Turns a question's ID into that of its steady form (`steady-questions.ts`). An ID is decrypted as hexadecimal up to the first
 * other character.
 */
export const steadySuffix = '-steady';
/** Precedes `steadySuffix` if the question omits the extended list of measurements. The Puppet module adds it. */
export const extendedSuffix = '-extended';

/** The inputs of one compilation. They apply once the node reports a Puppet run with that catalog. */
export interface Draft {
  /** False if the compilation failed. */
  readonly complete: boolean;
  /** The catalog is for a noop run, so no `RunReport` will follow. */
  readonly noop?: true;
  /** If the Puppet run changes anything, the node needs one more. */
  readonly follow_up?: true;
  /** The node's Hiera data has the mode `report`. */
  readonly report_only?: true;
  readonly environment?: string;
  /** Why the compilation failed, without any value that could be a secret. */
  readonly error?: string;
  /** `inputs` may lack queries that ran before the compiler started to record them. */
  readonly missed_queries?: true;
  readonly inputs: readonly (Input & { readonly question?: Omit<Question, 'afterMs'> })[];
}

/** The fields of `nodes/NODE/runs/ID` that matter here. */
export interface RunReport {
  /** What the agent itself has read. Undefined if the list is invalid. */
  readonly inputs: readonly Input[] | undefined;
  readonly outcome: string;
  /** `cached` is Puppet's `cached_catalog_status`. */
  readonly catalog: { readonly uuid?: string; readonly cached?: string; readonly environment?: string };
  readonly counts?: { readonly changed: number; readonly failed?: number; readonly skipped?: number };
  /** False if the run was aborted. */
  readonly completed?: boolean | undefined;
  /** The resources that it has restarted, and the services that it has changed. Earlier modules do not report them. */
  readonly restarted?: readonly string[];
  /** The first failed resources. `refresh` marks a failed restart, which Puppet does not try again. */
  readonly failed?: readonly {
    readonly resource: string;
    readonly message?: string;
    readonly refresh?: true;
  }[];
  /** The run was given an environment other than the node's usual one. */
  readonly one_off_environment?: true;
}

/** Whether the run applied a freshly compiled catalog. */
export const hasNewCatalog = ({ catalog: { uuid, cached = 'not_used' } }: RunReport): boolean =>
  uuid !== undefined && cached === 'not_used';

export interface Question {
  /** Public, so it contains no query text. */
  readonly label: string;
  /** A longer label from a later draft. A stored label can lack a collector's filter or a query's caller. */
  readonly fullLabel?: string | undefined;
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
  readonly trial?: {
    readonly kind: 'noop' | 'environment';
    /** Why it counts as a noop run without being known as one: see `real-runs.ts`. */
    readonly doubt?: string | undefined;
    readonly meant: number;
    /** If the rows do not name the nodes that made the trial: those nodes, and when the trial ends even without their next run. */
    readonly by?: { readonly nodes: readonly string[]; readonly untilMs: number };
  };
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
  /** How many rows name no node. With `hasAddedNames`: how many more rows than producers there are. */
  readonly anonymousRows?: number;
  /** The query does not select `certname`, but the service has. A count in the first stored format has each of these rows as a producer. */
  readonly hasAddedNames?: true;
  /** The digests omit exactly the basic list of measurements. An answer that omits the extended list lacks this: see `steady-questions.ts`. */
  readonly omitsMeasurements?: true;
  /** The first few resources that several nodes export under one title. */
  readonly duplicates?: readonly { readonly resource: string; readonly producers: readonly string[] }[];
}

/** PuppetDB's nodes. The service writes this before, or together with, any answer that reflects a change in it. */
export interface PuppetDbNodes {
  readonly activeCount: number;
  /** The deactivated and expired nodes. */
  readonly inactive: readonly string[];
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
export const pattern = matching((given) => parsePattern(given).ok, 'a key pattern');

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
export const steadyDigests = optional(object({ steady: digest, full: digest }));
const questionInput = converted(
  object({ question: segment, digest, digests: steadyDigests, label: text, encrypted: text }),
  ({ label, encrypted, digests, ...fields }): Draft['inputs'][number] => ({
    kind: 'question',
    name: digests === undefined ? fields.question : fields.question + steadySuffix,
    digest: digests?.full ?? fields.digest,
    ...(digests?.steady !== digests?.full && { digests }),
    question: { label, encrypted },
  }),
);

export const readDraft = recordReader<Draft>(
  'the draft',
  object({
    complete: yesOrNo,
    noop: flag,
    follow_up: flag,
    report_only: flag,
    environment: optional(text),
    error: optional(text),
    missed_queries: flag,
    inputs: list(byMember('question', (id) => (id === undefined ? keyOrPatternInput : questionInput))),
  }),
);

/** A question makes the list invalid, since a node must not make the PuppetDB service run queries. */
const agentInputs = orElse(
  list(keyOrPatternInput),
  converted(list(object({})), () => undefined),
);

/** Accepts only full agent runs, which are those with `inputs`. */
export const readRunReport = recordReader<RunReport>(
  'the run',
  object({
    inputs: agentInputs,
    outcome: text,
    catalog: object({ uuid: optional(text), cached: optional(text), environment: optional(text) }),
    counts: optional(object({ changed: whole, failed: optional(whole), skipped: optional(whole) })),
    completed: optional(yesOrNo),
    restarted: optional(list(text)),
    failed: optional(list(object({ resource: text, message: optional(text), refresh: flag }))),
    one_off_environment: flag,
  }),
);

export const readQuestion = recordReader<Question>(
  'the question',
  object({ label: text, fullLabel: optional(text), encrypted: text, afterMs: whole }),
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
        trial: optional(
          object({
            kind: oneOf(['noop', 'environment']),
            doubt: optional(text),
            meant: whole,
            by: optional(object({ nodes: list(text), untilMs: whole })),
          }),
        ),
        run: optional(oneOf(['running', 'failed'])),
      }),
    ),
    problem: optional(text),
    types: optional(list(text)),
    anonymousRows: optional(whole),
    hasAddedNames: flag,
    omitsMeasurements: flag,
    duplicates: optional(list(object({ resource: text, producers: list(text) }))),
  }),
);

export const readPuppetDbNodes = recordReader<PuppetDbNodes>(
  'the list of nodes',
  object({ activeCount: whole, inactive: list(text) }),
);

export const readServiceHealth = recordReader(
  'the status',
  object({
    problem: optional(text),
    behindMs: optional(whole),
    behindOnly: optional(list(text)),
    lacks: optional(list(text)),
  }),
);
