/**
 * Published plans: plans that the servers compile and start on request, with the rights of their publisher.
 *
 * A client writes a request to a key. The orchestrator carries it out, and overwrites it with the answer.
 */
import type { Future } from '../../../../protocol/index.ts';
import { acceptedContentType, refusedContentType } from '../../../../protocol/keys/index.ts';
import type { Parameters } from '../parameters/parameter-values.ts';
import type { RunPreview } from '../runs/run-preview.ts';
import type { TypeScope } from '../types/types.ts';
import type { SignaturePlace } from '../orders/order.ts';

/** A plan's source. The servers compile it for each run, against the current nodes. */
export interface StoredPlan {
  /** The name of the plan. */
  readonly plan: string;
  /** The plan and its sub-plans, by name. */
  readonly files: Readonly<Record<string, StoredFile>>;
  /** The tasks that it runs, by name, as the nodes have them. */
  readonly tasks: Readonly<Record<string, TaskDescription>>;
}

export interface StoredFile {
  /** For messages. */
  readonly file: string;
  readonly text: string;
}

/** The value of `plans/PLAN/published`. */
export interface Publication extends StoredPlan {
  /** The parameter values that the publisher has fixed. No request can set them. */
  readonly fixed: Parameters;
  /** Selectors. The plan is compiled as if no other node existed. Absent: only the plan's own targets limit it. */
  readonly nodes?: readonly string[];
  /** Its runs do not queue. No request can set this. */
  readonly beside?: true;
  /** The version control commit of the plan's files. */
  readonly commit?: string;
  /** Cluster time. It also makes each publication differ from the last: the store would ignore an equal value, and keep the old author. */
  readonly publishedAtMs: number;
  /** For nodes that demand signatures. */
  readonly signature?: PlanSignature;
}

interface Timing {
  /** No node starts later than this after the request. */
  readonly windowMs?: number;
  /** Cluster time of the request. With it, a schedule knows the id of the run in advance. Default: when the store received it. */
  readonly atMs?: number;
}

interface StartTerms extends Timing {
  /**
   * The request comes from a CI job, and the person who triggered it (its actor) must count as a requester in approval rules. The request
   * is refused if its author has no actor.
   */
  readonly countsActor?: boolean;
}

interface NewRunTerms {
  readonly parameters: Parameters;
  /**
   * Refuse unless the publication still has this `publishedAtMs`. A version would not identify it, because versions start again after a
   * withdrawal.
   */
  readonly publishedAtMs?: number;
}

export type RunRequest =
  | (StartTerms & NewRunTerms & { readonly kind: 'start'; readonly noop: boolean })
  /** Checked like `start`, but starts nothing: the answer describes what the run would do. */
  | (Timing & NewRunTerms & { readonly kind: 'preview' })
  | (StartTerms & { readonly kind: 'resume'; readonly run: string });

/** A request does not name its requester: that is the producer that the store records. */
export type PlanRequest =
  RunRequest | { readonly kind: 'cancel'; readonly run: string; readonly reason?: string };

export const requestRefusalReasons = [
  'invalid_request',
  'invalid_plan',
  'unfit_nodes',
  'not_found',
  'not_permitted',
  'unreadable',
  'still_running',
  'nothing_to_resume',
  'run_changed',
  'plan_replaced',
  'too_many_requests',
  'unanswered',
] as const;

export interface RequestRefusal {
  readonly reason: (typeof requestRefusalReasons)[number];
  readonly problems: readonly string[];
}

/** The servers' answer. It overwrites the request, in the same write that carries the request out. Only the requester relies on it. */
export interface RequestAnswer {
  /** SHA-256 of the request, in hexadecimal digits. */
  readonly digest: string;
  /** The run that was started, or that was to be cancelled. */
  readonly run?: string;
  readonly cancelled?: boolean;
  readonly preview?: RunPreview;
  readonly refusal?: RequestRefusal;
}

/** Whether the request is still unanswered. An answer overwrites it with one of these content types. */
export const isOpenRequest = ({ state, contentType }: Future): boolean =>
  state === 'resolved' && contentType !== acceptedContentType && contentType !== refusedContentType;

/** Why a request with `publishedAtMs` is refused. */
export const replacedText = (plan: string): string =>
  `${plan} was published again since it was shown, so nothing was started: review it, and try again`;

/** The id of a request with an idempotency key starts with this. Its answer is kept longer. */
export const idempotentRequestPrefix = 'key-';

/** An older request is refused: its requester has given up, or it comes from a snapshot. */
export const requestValidMs = 2 * 60_000;

/** Describes a publication's signature. Nodes do not trust these fields: they verify the signed plan at `place`. */
export interface PlanSignature {
  /** The name of the publisher's key. */
  readonly key: string;
  /** When the signature expires. */
  readonly untilMs: number;
  /** Equal for signatures of the same plan and nodes with the same key. */
  readonly fingerprint: string;
  /** Where the signed plan is stored for the nodes, and the secret that decrypts it. */
  readonly place: SignaturePlace;
}

/** A node's description of one of its tasks. */
export interface TaskDescription {
  /** The SHA-256 of each file, by a path that starts with the module's name. */
  readonly sums: Readonly<Record<string, string>>;
  /** The names of the files in the directory `tasks` of the module. */
  readonly files: readonly string[];
  /** The text of its JSON file. */
  readonly metadata?: string;
  /** The definitions of the type aliases that its parameters use, by their names in lower case. */
  readonly aliases?: TypeScope['aliases'];
}
