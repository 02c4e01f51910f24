/** Work: what an order or a plan step asks a node to do. */
import type { Attachment, FileWork } from './file-work.ts';
import type { ParameterValue } from '../parameters/parameter-values.ts';
import type { SignedText } from './signed-text.ts';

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

/** Data that is stored once for all nodes, instead of in each order. */
export interface StoredPackage {
  /** SHA-256, in hexadecimal digits. */
  readonly digest: string;
  /** How many values the bytes were divided into. */
  readonly parts: number;
}

/** A version of futurestore, stored as an archive for updating relays. */
export interface PackageFacts extends StoredPackage {
  readonly version: string;
}

export type Work =
  /** Each section is a class or a catalog. They are applied in order, under one Puppet lock, with a report each. */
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
      /** Nothing is applied: the result says what the node's ordinary catalog waits for and publishes. */
      readonly onlyCompile?: true;
    }
  /** Restarts a service or, without `service`, the relay itself. */
  | { readonly kind: 'restart'; readonly service?: string }
  | RebootWork
  /** Another version of the relay. It brings new code, so an operator has signed it. */
  | { readonly kind: 'update'; readonly signed: SignedText }
  /** A line for the shell. */
  | CommandWork
  | ScriptWork
  | TaskWork
  | FileWork;

/** Restarts the machine. */
export interface RebootWork {
  readonly kind: 'reboot';
  /** Shown to logged-in users, and logged on the machine. Default: the order's purpose. */
  readonly message?: string;
  /** The reboot fails if the machine is down for longer. */
  readonly backWithinMs: number;
  /** Only if updates need it. */
  readonly ifRequired?: true;
}

/** A relay's profile can require an operator's signature for programs. */
interface SignedProgram {
  readonly signed?: SignedText;
}

/** How a program is run. */
export interface ProgramSettings {
  /** The user to run as. Default: the relay's user. */
  readonly runAs?: string;
  /** Environment variables. A task has none: it gets parameters. */
  readonly envVars?: Readonly<Record<string, string>>;
  /** It runs beside the node's other orders, instead of waiting for them. */
  readonly parallel?: true;
  /** Set if the program exchanges data with the client that gave the order, which must stay connected. */
  readonly attached?: Attachment;
}

/** The names of `runAs` and `envVars` in plan files, and in the list of features that a relay says it supports. */
export const settingNames = ['run_as', 'env_vars'] as const;

export interface CommandWork extends SignedProgram, ProgramSettings {
  readonly kind: 'command';
  readonly command: string;
}

/** A file of the operator's, which the node runs. */
export interface ScriptWork extends SignedProgram, ProgramSettings {
  readonly kind: 'script';
  /** The file name, without directories. */
  readonly name: string;
  readonly arguments: readonly string[];
  /** SHA-256 of the file, in hexadecimal digits. */
  readonly sum: string;
  /** The package (`Sent`) with the file. Absent until the run starts, or if the caller sends a command line instead. */
  readonly sent?: StoredPackage;
  /** A description for people. Default: the name and arguments. */
  readonly label?: string;
}

/** The content of a package that is encrypted for a step's targets, and stored once for all of them. */
export interface Sent {
  /** In base64, by name. */
  readonly files: Readonly<Record<string, string>>;
  /** A task's sensitive parameters. */
  readonly parameters?: Readonly<Record<string, ParameterValue>>;
}

/** The entry of `Sent.files` with the permission bits of the other files, as a JSON object. No file of a module has such a name. */
export const sentModesName = '/modes';

/** A task of a Puppet module. */
export interface TaskWork extends SignedProgram, Pick<ProgramSettings, 'runAs' | 'parallel'> {
  readonly kind: 'task';
  /** 'package', or 'service::linux' */
  readonly name: string;
  /** Excludes sensitive parameters, which are in `sent`. */
  readonly parameters: Readonly<Record<string, ParameterValue>>;
  /** The task's implementations. The node runs the first whose requirements it meets. */
  readonly programs: readonly TaskProgram[];
  /** The SHA-256 of each file, by a path such as 'package/tasks/init.rb'. */
  readonly sums: Readonly<Record<string, string>>;
  /** The task supports dry runs. */
  readonly supportsNoop?: true;
  /** The package (`Sent`) with the files and sensitive parameters. Absent: the node uses its own modules, and nothing is sensitive. */
  readonly sent?: StoredPackage;
}

export interface TaskProgram {
  readonly file: string;
  /** As in the metadata of tasks: 'shell', 'puppet-agent' or 'powershell'. */
  readonly needs: readonly string[];
  readonly input: TaskInput;
  /** The supporting files that the program needs. */
  readonly files: readonly string[];
}

/** How a program gets its parameters. */
export const taskInputs = ['stdin', 'environment', 'both', 'powershell'] as const;
type TaskInput = (typeof taskInputs)[number];

export type WorkKind = Work['kind'];

export const workKinds = [
  'apply',
  'agent',
  'restart',
  'reboot',
  'update',
  'command',
  'script',
  'task',
  'file',
] as const satisfies readonly WorkKind[];

export type ProgramWork = CommandWork | ScriptWork | TaskWork | FileWork;

/**
 * Whether the step runs an arbitrary program or a transfer. Identical orders of these kinds are never merged, and they report
 * output.
 */
export const isProgram = (step: { readonly work: { readonly kind: string } }): boolean =>
  isProgramWork(step.work);

export const isProgramWork = (work: { readonly kind: string }): work is ProgramWork =>
  work.kind === 'command' || work.kind === 'script' || work.kind === 'task' || work.kind === 'file';

export const isParallel = (work: Work): boolean => isProgramWork(work) && work.parallel === true;

/** Whether the work stops the relay, so that only the restarted relay can report the result. */
export const endsRelay = (work: { readonly kind: string; readonly service?: string }): boolean =>
  work.kind === 'reboot' || (work.kind === 'restart' && work.service === undefined);
