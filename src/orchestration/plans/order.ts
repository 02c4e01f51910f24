/** Orders: what a node is asked to do, and how it went. Both are stored as JSON. */
import type { CatalogValues } from './check/catalog-values.ts';
import type { ParameterValue } from './parameter-values.ts';

/** A class, from wherever the node gets its classes. */
export interface ClassSection {
  readonly kind: 'class';
  readonly name: string;
  readonly parameters: Readonly<Record<string, ParameterValue>>;
}

/** A compiled catalog. It brings new code, so an operator has signed it. */
export interface CatalogSection {
  readonly kind: 'catalog';
  readonly signed: SignedText;
}

/** The exact text that was signed. What it must say is described at `SignedWork`. */
export interface SignedText {
  readonly text: string;
  /** The name of the operator's key, as in the profiles of the relays. */
  readonly key: string;
  /** Ed25519, in base64. */
  readonly signature: string;
}

/** What the text of a signature says, as JSON. */
export interface SignedWork {
  /** An older relay knows no `encrypted_catalog`, and refuses it. */
  readonly kind: 'catalog' | 'encrypted_catalog' | 'update' | 'program';
  /** Only these nodes may carry it out. */
  readonly nodes: readonly string[];
  /** Only for orders that ask what would change. */
  readonly noop?: true;
  /** Not after this cluster time, in milliseconds since 1970. */
  readonly untilMs: number;
  /** A node carries out each id once. */
  readonly id: string;
  /** As JSON text: the catalog; the `StoredPackage` with the encrypted catalog; `PackageFacts`; or the work, as `programText` has it. */
  readonly content: string;
}

/** Bytes that are in the store once for all nodes, and not in each order. */
export interface StoredPackage {
  /** SHA-256, in hexadecimal digits. */
  readonly digest: string;
  /** How many values the bytes were divided into. */
  readonly parts: number;
}

/** A version of this program, as an archive. */
export interface PackageFacts extends StoredPackage {
  readonly version: string;
}

export type Work =
  /** The sections are applied one after the other, under one lock, with a report each. */
  | {
      readonly kind: 'apply';
      readonly sections: readonly (ClassSection | CatalogSection)[];
      /** Puppet's environment for the classes. Absent: the node's own. */
      readonly environment?: string;
      /** Nothing is applied: the result says what the catalogs wait for and publish. Only for classes of a Puppet server. */
      readonly onlyCompile?: true;
    }
  | {
      readonly kind: 'agent';
      readonly tags: readonly string[];
      readonly environment?: string;
      /** As above, for the node's ordinary catalog. */
      readonly onlyCompile?: true;
    }
  /** Without a service, the relay itself. */
  | { readonly kind: 'restart'; readonly service?: string }
  | RebootWork
  /** Another version of the relay. It brings new code, so an operator has signed it. */
  | { readonly kind: 'update'; readonly signed: SignedText }
  /** A line for the shell. */
  | CommandWork
  | ScriptWork
  | TaskWork;

/** Restarts the machine. */
export interface RebootWork {
  readonly kind: 'reboot';
  /** For those who are logged in there, and for the machine's log. Absent: the order says what it is for. */
  readonly message?: string;
  /** How long the machine may be away. Then it counts as failed. */
  readonly backWithinMs: number;
  /** Only if updates need it. */
  readonly ifRequired?: true;
}

/** A node can be told to run programs only if an operator has signed the order. */
interface SignedProgram {
  readonly signed?: SignedText;
}

/** Older relays and servers refuse work with these fields, so nothing runs without them. */
export interface ProgramSettings {
  /** The user. Absent: that of the relay. */
  readonly runAs?: string;
  /** Environment variables. A task has none: it gets parameters. */
  readonly envVars?: Readonly<Record<string, string>>;
}

/** As plans call them, and as a relay that supports them lists them in `NodeCard.knows`. */
export const settingNames = ['run_as', 'env_vars'] as const;

export const settingsUsedBy = (work: { readonly kind: string } & ProgramSettings): readonly string[] => [
  ...(work.runAs === undefined ? [] : ['run_as']),
  ...(work.envVars === undefined ? [] : ['env_vars']),
];

export interface CommandWork extends SignedProgram, ProgramSettings {
  readonly kind: 'command';
  readonly command: string;
}

/** A file of the operator's, which the node runs. */
export interface ScriptWork extends SignedProgram, ProgramSettings {
  readonly kind: 'script';
  /** Of the file, without its directories. */
  readonly name: string;
  readonly arguments: readonly string[];
  /** SHA-256 of the file, in hexadecimal digits. */
  readonly sum: string;
  /** The file, as `Sent`. Absent only until a plan is begun. */
  readonly sent?: StoredPackage;
}

/** What is encrypted for the nodes of an order, and in the store once for all of them. */
export interface Sent {
  /** In base64, by name. */
  readonly files: Readonly<Record<string, string>>;
  /** Those of a task that nobody else may read. */
  readonly parameters?: Readonly<Record<string, ParameterValue>>;
}

/**
 * The entry of `Sent.files` with the permission bits of the other files, as a JSON object. Older relays refuse a new field, and ignore
 * this entry: no file of a module has such a name.
 */
export const sentModesName = '/modes';

/** A task of a Puppet module. */
export interface TaskWork extends SignedProgram, Pick<ProgramSettings, 'runAs'> {
  readonly kind: 'task';
  /** 'package', or 'service::linux' */
  readonly name: string;
  /** Without those that are sensitive. */
  readonly parameters: Readonly<Record<string, ParameterValue>>;
  /** The node runs the first one whose needs it meets. */
  readonly programs: readonly TaskProgram[];
  /** SHA-256 of each file, by its path from the module on: 'package/tasks/init.rb'. */
  readonly sums: Readonly<Record<string, string>>;
  /** The program knows what to do with `noop`. */
  readonly supportsNoop?: true;
  /** `Sent`. Absent: the node takes the files from its own modules, and no parameter is sensitive. */
  readonly sent?: StoredPackage;
}

export interface TaskProgram {
  readonly file: string;
  /** As in the metadata of tasks: 'shell', 'puppet-agent' or 'powershell'. */
  readonly needs: readonly string[];
  readonly input: TaskInput;
  /** Those that it needs beside itself. */
  readonly files: readonly string[];
}

/** How a program gets its parameters. */
export const taskInputs = ['stdin', 'environment', 'both', 'powershell'] as const;
export type TaskInput = (typeof taskInputs)[number];

export type WorkKind = Work['kind'];

export type ProgramWork = CommandWork | ScriptWork | TaskWork;

/** A program of anybody's choice: nobody knows what it does, so it is never run twice for two orders, and its output is told. */
export const isProgram = (step: { readonly work: { readonly kind: string } }): boolean =>
  isProgramWork(step.work);

export const isProgramWork = (work: { readonly kind: string }): work is ProgramWork =>
  work.kind === 'command' || work.kind === 'script' || work.kind === 'task';

/** The relay ends for it. So nobody but the next relay can tell how it went. */
export const endsRelay = (work: { readonly kind: string; readonly service?: string }): boolean =>
  work.kind === 'reboot' || (work.kind === 'restart' && work.service === undefined);

export interface Order {
  readonly work: Work;
  /** Only say what would change. */
  readonly noop: boolean;
  /** The order is not begun after this cluster time, in milliseconds since 1970. */
  readonly beginByMs: number;
  /** What has not ended this long after its beginning is ended. */
  readonly timeoutMs: number;
  /** What it is for, in words: 'release, step web'. */
  readonly purpose: string;
}

/** The whole list. Each but the first two has a cause. */
export const outcomes = [
  'changed',
  'unchanged',
  'failed',
  'timed_out',
  'lost',
  'cancelled',
  'skipped',
  'stuck',
] as const;
export type Outcome = (typeof outcomes)[number];

const outcomeWords: ReadonlySet<string> = new Set(outcomes);
/** Whoever has such a status has ended. */
export const isOutcome = (status: string): status is Outcome => outcomeWords.has(status);

/** Everything that is not ok counts as a failure. */
export const isOk = (outcome: Outcome): boolean => outcome === 'changed' || outcome === 'unchanged';

/** Begins the cause if an order with `noop` has changed something: a resource with `noop => false`. */
export const changedInSpiteOfNoop = 'changed in spite of noop';

export interface OrderResult {
  readonly outcome: Outcome;
  /** A sentence that says why, for people. */
  readonly cause?: string;
  /** The runs that it was, as in `nodes/NODE/runs/RUN`: one for each section. */
  readonly runs: readonly string[];
  /** Of a command, a script or a task. */
  readonly output?: OrderOutput;
  /** The same. Absent if a signal has ended it. */
  readonly exitCode?: number;
  /** A task's result as Bolt has it, without `_sensitive`. Long numbers are strings here. */
  readonly data?: Readonly<Record<string, ParameterValue>>;
  /** `data` lacks the largest members. */
  readonly isDataPartial?: true;
  /** `data` is partial or not exact. The node keeps the whole result as long as the output. */
  readonly isResultOnNode?: true;
  /** With `onlyCompile`: one for each class, or for the run of the agent. */
  readonly catalogs?: readonly CatalogValues[];
  /** The node had begun and was lost, and the end of the run has cancelled what it may still do. */
  readonly wasLost?: true;
}

/** A part of what an order has printed, for somebody who has asked for it. */
export interface OutputPart {
  /** The place of its first byte. It is later than the wanted one if the node does not keep that any more. */
  readonly at: number;
  /** In base64. */
  readonly bytes: string;
  /** The order has ended, and this is its end. */
  readonly isLast: boolean;
  /** The node has nothing of this order, or nothing any more. */
  readonly isGone?: true;
}

export interface OrderOutput {
  /** The end of both streams together, for people. The node keeps more for some days. */
  readonly text: string;
  /** How much it was as a whole. */
  readonly bytes: number;
  /** The end of each stream. Both are absent if nothing was printed on stderr, or if the relay is older. Read them with `streamsOf`. */
  readonly stdout?: string;
  readonly stderr?: string;
}

export const streamsOf = ({
  text,
  stdout = text,
  stderr = '',
}: OrderOutput): { readonly stdout: string; readonly stderr: string } => ({ stdout, stderr });

/**
 * The result of an order that was taken back before its node had begun. The node gets another order later, and this one does not count as a
 * try. The text is part of the stored format: it is how the engine knows such an order again.
 */
export const takenBack: OrderResult = {
  outcome: 'skipped',
  cause: 'the order was taken back before the node had begun: it gets another one',
  runs: [],
};

export const isTakenBack = ({ outcome, cause }: OrderResult): boolean =>
  outcome === takenBack.outcome && cause === takenBack.cause;

/** What a relay says about its node, so that an operator can choose nodes and see which take orders. */
export interface NodeCard {
  readonly version: string;
  /** The kinds of orders that it takes. */
  readonly takes: readonly WorkKind[];
  /** The kinds and `settingNames` that its version knows. Absent: it is older than commands, scripts and tasks. */
  readonly knows?: readonly string[];
  /** The kinds that it takes only with an operator's signature, beside catalogs and updates. */
  readonly signed?: readonly string[];
  /** It runs its own version of the patch task, whichever version an order names. Absent: the relay is older, or accepts no tasks. */
  readonly runsOwnPatch?: true;
  /** Who has the classes for `apply`. Absent: the node itself. */
  readonly classes?: ClassSource;
  /** Those of its identity, as policies know them: `role`, for example. */
  readonly variables: Readonly<Record<string, string>>;
  /** What Facter calls `os.family`, for example: those that the profile of the relay names. Absent: the relay is older, or tells none. */
  readonly facts?: Readonly<Record<string, string>>;
  /** Facts that the profile names, and that the node is known not to have. */
  readonly lacks?: readonly string[];
  /** Arrays and hashes whose leaves are all in `facts`. */
  readonly structured?: readonly string[];
  /** Changes with each start of the relay. */
  readonly start: string;
  /** How long the servers keep the session of the relay without a connection. Absent: the relay is older. */
  readonly sessionGraceMs?: number;
  /**
   * A public key (JWK). What is encrypted with it can be read only on this node. Absent: the relay is older, takes no catalogs, or may
   * not fetch packages.
   */
  readonly catalogKey?: CatalogKey;
  /** Only for a node without a relay. Its agent runs when it would run anyway, and PuppetDB tells how that went. */
  readonly ownSchedule?: OwnSchedule;
}

/** Those on a card if nobody has chosen others. */
export const usualFacts = ['os.family', 'os.name', 'os.release.major'] as const;

/** The first relays did not say it. */
const firstKinds: readonly string[] = ['apply', 'agent', 'restart', 'update'];

/** Whether the version of the relay is new enough for such orders. */
export const knowsKind = (card: NodeCard | undefined, kind: WorkKind): boolean =>
  (card?.knows ?? firstKinds).includes(kind);

/** The node's own modules, or those of its site's Puppet server. */
export const classSources = ['node', 'server'] as const;
export type ClassSource = (typeof classSources)[number];

export type CatalogKey = Readonly<Record<string, string>>;

export interface OwnSchedule {
  /** When its last run ended, in cluster time. Absent if none is known. */
  readonly lastReportMs?: number;
}
