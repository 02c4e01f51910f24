/**
 * The value of `reruns/nodes/NODE`: what the orchestrator knows about a node's last Puppet run and its last rerun.
 *
 * Servers of the last release read and write it too. They ignore unknown fields, but need all required ones, and no new value of `hold`.
 */
import {
  flag,
  list,
  object,
  oneOf,
  optional,
  segment,
  text,
  wholeNumber,
} from '../../protocol/schemas/index.ts';
import { yesOrNo } from '../../protocol/schemas/index.ts';
import { pattern, recordReader, steadyDigests, type Input } from './records.ts';

export interface Rerun {
  /** The id of the plan run that carries out the rerun. */
  readonly id: string;
  readonly atMs: number;
  readonly reason: string;
  /** The `labelledId` of each cause. Empty if no input had changed. */
  readonly causes: readonly number[];
  /** A hash of the changed inputs, so that the same changes cause no second rerun. 0 once the node is up to date. */
  readonly fingerprint: number;
  readonly attempt: number;
  /** Hashes of the nodes whose reruns have led to this one, oldest first and ending with this node. */
  readonly chain?: readonly number[] | undefined;
  /** How many reruns the node has had without a quiet period, including this one. */
  readonly inARow?: number | undefined;
  readonly end?: {
    readonly atMs: number;
    /** Absent if it succeeded. */
    readonly problem?: string;
    /** The node never reported an outcome. */
    readonly isLost?: true;
  };
}

/** The resources that have failed in a Puppet run. */
export interface Failures {
  readonly count: number;
  /** Hashes of their names. A run lists only its first ones. */
  readonly resources: readonly number[];
}

/** A change that a node applied in the run that broke it. The fields are those of a `Cause`. */
export interface Suspect {
  readonly source: string;
  readonly input?: string | undefined;
  readonly change: number;
  readonly part: number;
  /** That of the source when the node last failed. */
  readonly digest?: number | undefined;
}

/** An input that a run has read differently than the node's catalog before, or may have. */
export interface Reading extends Pick<Input, 'kind' | 'name'> {
  /** The earlier digest. It is dropped once the suspects are known. */
  readonly before?: number | undefined;
  /** Undefined if it is unknown. */
  readonly read?: number | undefined;
}

/** A run that newly failed, or whose result is unknown. `breakage.ts` records its facts, and `blame.ts` adds the suspects later. */
export interface Breakage {
  readonly inputs?: readonly Reading[] | undefined;
  /** When the catalog before that run was compiled, and when its own was. */
  readonly sinceMs?: number | undefined;
  readonly compiledAtMs?: number | undefined;
  /** The suspects are incomplete until the inputs have answers from this time or later. */
  readonly blameAfterMs?: number | undefined;
  /** The `labelledId` of each cause. */
  readonly causes: readonly number[];
  readonly suspects?: readonly Suspect[];
  /** Describes the changes. */
  readonly reason?: string | undefined;
  /** The node's `health` and `failures` before that run. */
  readonly health: number;
  readonly failures?: Failures | undefined;
  /** A restart has failed. Puppet does not try it again, so an idle run's success proves nothing. */
  readonly isRefresh?: true | undefined;
  /** Hashes of the resources that have yet to restart. */
  readonly restarts?: readonly number[] | undefined;
  /** Only the compilation has failed. */
  readonly isUnapplied?: true | undefined;
  /** When the node failed. */
  readonly atMs: number;
  /** If the node was already broken: when that began or got worse, and how it ran after each time. Oldest first. */
  readonly lesser?: readonly Pick<Breakage, 'atMs' | 'health' | 'failures'>[] | undefined;
}

/** How many producers an input had when the node last applied it. */
export interface Headcount {
  /** The question or pattern. Empty for the active nodes of PuppetDB as a whole. */
  readonly name: string;
  readonly count: number;
  /** The count before recent reruns, or losses during the last run, lowered it. */
  readonly peak?: { readonly count: number; readonly untilMs: number } | undefined;
  /** The input has lost most of its producers since. */
  readonly isHeld?: true | undefined;
  /** When that was noticed. */
  readonly heldAtMs?: number | undefined;
  /** The most producers that the Puppet run in progress may have read. */
  readonly duringRun?: number | undefined;
  /** It was taken from an answer with `hasAddedNames`, and counts nodes. Without that, each row of such a query counts. */
  readonly isOfAddedNames?: true | undefined;
}

export interface NodeState {
  /** Its last full agent run. `error` is Puppet's, without secrets. */
  readonly run: {
    readonly revision: number;
    readonly atMs: number;
    readonly isOk: boolean;
    readonly error?: string | undefined;
    /** It has applied all of a new catalog, except resources that failed before too. */
    readonly hasOnlyOldFailures?: true | undefined;
    /** The draft of its failed compilation is recorded, so any later draft belongs to another run. */
    readonly hasFailedDraft?: true | undefined;
  };
  /** How far its last run with a draft or a new catalog got: one of `healthLevels`. */
  readonly health: number;
  /** Those of its last run with a new catalog. */
  readonly failures?: Failures | undefined;
  /** The draft that `inputs` come from. */
  readonly draft: { readonly revision: number; readonly atMs: number };
  readonly inputs: readonly Input[];
  /** If that draft was not applied: when the node's catalog was compiled, and those of its inputs that differ from `inputs`. */
  readonly catalog?: { readonly atMs: number; readonly inputs: readonly Input[] } | undefined;
  /** For each input with several producers. */
  readonly headcounts?: readonly Headcount[] | undefined;
  /** The `change` and `part` of each cause that its last run applied. */
  readonly applied?: readonly number[] | undefined;
  /**
   * Why the last run rules out a rerun: it was a noop run, it used a cached catalog or another environment, or its inputs were not recorded
   * or cannot be used.
   */
  readonly hold?: 'noop' | 'cached' | 'environment' | 'unrecorded' | 'unusable' | undefined;
  /** Its latest runs were given an environment other than its usual one: how many in the last one, and when the first was compiled. */
  readonly oneOff?:
    { readonly environment: string; readonly runs: number; readonly sinceMs: number } | undefined;
  /** Why it needs one more run although no input has changed. */
  readonly extraRun?: 'follow_up' | 'missed_queries' | undefined;
  /** The loop counters of the first stored format, by `labelledId`. They apply until the node's next run. */
  readonly streaks: readonly { readonly cause: number; readonly count: number }[];
  /** Set when Puppet newly fails in a run that applies a change, until the node has recovered. */
  readonly broken?: Breakage | undefined;
  /** Set when the node goes offline during a Puppet run, until it reports one. It counts as broken while it is offline. */
  readonly vanished?: Breakage | undefined;
  /** PuppetDB has listed the node as inactive since its last run. That list forgets a node when it is purged. */
  readonly isRetired?: true | undefined;
  /** Its last run had the mode `report` in its own Hiera data, while the site's was `on`. */
  readonly isReportOnly?: true | undefined;
  /** An operator has accepted all changes up to this time. */
  readonly resumedAtMs?: number | undefined;
  /** The node's latest rerun. */
  readonly rerun?: Rerun | undefined;
  /** Why each of the node's last few reruns was started, by the id of its Puppet run. */
  readonly reasons: readonly { readonly run: string; readonly reason: string }[];
}

/** How far a Puppet run got. Higher is better. */
export const healthLevels = { noNewCatalog: 0, failedWithNewCatalog: 1, succeeded: 2 } as const;

/** The rerun that a Puppet run belongs to, judging by the time of its end. Undefined for a regular run. */
export const rerunAt = ({ rerun }: NodeState, endedAtMs: number): Rerun | undefined =>
  rerun !== undefined && rerun.atMs <= endedAtMs && endedAtMs <= (rerun.end?.atMs ?? Infinity)
    ? rerun
    : undefined;

/** The state with the inputs of the catalog that the node really has. What a failed compilation has read, a rerun would still apply. */
export const asApplied = (state: NodeState): NodeState => {
  const { catalog, inputs, draft } = state;
  if (catalog === undefined) return state;
  const others = inputs.filter(({ name }) => catalog.inputs.every((input) => input.name !== name));
  return {
    ...state,
    inputs: [...catalog.inputs, ...others],
    draft: { ...draft, atMs: catalog.atMs },
    catalog: undefined,
  };
};

const digest = wholeNumber(-1);
const whole = wholeNumber(0);
const failures = object({ count: whole, resources: list(whole) });
// Keys and the IDs of questions are valid patterns too.
const inputName = { kind: oneOf(['key', 'pattern', 'question']), name: pattern };
const inputs = list(object({ ...inputName, digest, digests: steadyDigests }));
const breakage = object({
  inputs: optional(list(object({ ...inputName, before: optional(digest), read: optional(digest) }))),
  sinceMs: optional(whole),
  compiledAtMs: optional(whole),
  blameAfterMs: optional(whole),
  causes: list(whole),
  suspects: optional(
    list(
      object({ source: text, input: optional(text), change: whole, part: whole, digest: optional(digest) }),
    ),
  ),
  reason: optional(text),
  health: whole,
  failures: optional(failures),
  isRefresh: flag,
  restarts: optional(list(whole)),
  isUnapplied: flag,
  atMs: whole,
  lesser: optional(list(object({ atMs: whole, health: whole, failures: optional(failures) }))),
});

export const readNodeState = recordReader<NodeState>(
  'the state',
  object({
    run: object({
      revision: whole,
      atMs: whole,
      isOk: yesOrNo,
      error: optional(text),
      hasOnlyOldFailures: flag,
      hasFailedDraft: flag,
    }),
    health: whole,
    failures: optional(failures),
    draft: object({ revision: whole, atMs: whole }),
    inputs,
    catalog: optional(object({ atMs: whole, inputs })),
    headcounts: optional(
      list(
        object({
          name: text,
          count: whole,
          peak: optional(object({ count: whole, untilMs: whole })),
          isHeld: flag,
          heldAtMs: optional(whole),
          duringRun: optional(whole),
          isOfAddedNames: flag,
        }),
      ),
    ),
    applied: optional(list(whole)),
    hold: optional(oneOf(['noop', 'cached', 'environment', 'unrecorded', 'unusable'])),
    oneOff: optional(object({ environment: text, runs: whole, sinceMs: whole })),
    extraRun: optional(oneOf(['follow_up', 'missed_queries'])),
    streaks: list(
      object({ cause: whole, count: whole, atMs: whole, digest: optional(whole), quietRuns: whole }),
    ),
    broken: optional(breakage),
    vanished: optional(breakage),
    isRetired: flag,
    isReportOnly: flag,
    resumedAtMs: optional(whole),
    rerun: optional(
      object({
        id: segment,
        atMs: whole,
        reason: text,
        causes: list(whole),
        fingerprint: whole,
        attempt: whole,
        chain: optional(list(whole)),
        inARow: optional(whole),
        end: optional(object({ atMs: whole, problem: optional(text), isLost: flag })),
      }),
    ),
    reasons: list(object({ run: text, reason: text })),
  }),
);
