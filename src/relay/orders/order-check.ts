/** Checks whether the relay's profile allows an order, and determines the work to do. */
import {
  hasOwnSignature,
  kindText,
  programText,
  readPackageFacts,
  readStoredPackage,
  signingAdvice,
} from '../../orchestration/plans/index.ts';
import type {
  CatalogSection,
  Order,
  PackageFacts,
  ProgramWork,
  ScriptWork,
  SignedText,
  StoredPackage,
  TaskWork,
  Work,
} from '../../orchestration/plans/index.ts';
import { checkSigned } from '../../orchestration/work/index.ts';
import type { SignatureCheck } from '../../orchestration/work/index.ts';
import { isWithin, notInDirectories } from './allowed-directories.ts';
import type { ProcessWork } from './order-tasks.ts';
import type { OrderSettings } from './settings.ts';

/** What an order names, and does not contain. */
export type Packed = CatalogSection | ScriptWork | TaskWork;

export interface Allowed {
  /** Undefined: the relay's own restart. */
  readonly work: ProcessWork | undefined;
  /** With the restart: the version that is to run then. */
  readonly update?: PackageFacts;
  /** Each catalog, or where it is in the store, and so what was sent for a script or a task. */
  readonly contents: ReadonlyMap<Packed, string | StoredPackage>;
  /** The signatures that the order uses up, with the time until which they are valid. */
  readonly signatures: ReadonlyMap<string, number>;
  /** A task may bring its files. They are new code, so the order must be one with which a script would be taken. */
  readonly takesFiles?: boolean;
}

export interface CheckedBy extends Pick<SignatureCheck, 'node' | 'ownNames' | 'nowMs' | 'isUsed'> {
  readonly settings: OrderSettings | undefined;
  /** Who else could change what the relay carries out. */
  readonly strangers: string | undefined;
  /** The order was found to be a step of a signed plan. */
  readonly isSignedStep: boolean;
}

export const notOwn = (strangers: string): string => `the relay's state directory is insecure (${strangers})`;

/** What is allowed, or why it isn't. */
export const checkOrder = ({ work, noop }: Order, by: CheckedBy): Allowed | string => {
  const { settings, strangers, node } = by;
  if (strangers !== undefined) return `${node} does not accept orders: ${notOwn(strangers)}`;
  if (settings === undefined)
    return `${node} does not accept orders: its relay profile has no "orders" section`;
  const { take, services, commands, tasks, directories } = settings;
  if (!take.includes(work.kind))
    return `${node} does not accept ${work.kind} orders: its relay profile allows only ${take.join(', ')}`;
  if (settings.signed?.includes(work.kind) === true && !by.isSignedStep && !hasOwnSignature(work))
    return `${node} accepts ${kindText(work.kind)} only with an operator's signature: ${signingAdvice(work)}`;
  if ('onlyCompile' in work && settings.classes !== 'server')
    return `${node} does not compile its classes on a Puppet server: see orders.classes in its relay profile`;
  switch (work.kind) {
    case 'agent':
    case 'reboot':
      return { work, ...unsigned };
    case 'restart': {
      const { service } = work;
      if (service === undefined) return { work: undefined, ...unsigned };
      if (services.includes(service)) return { work: { kind: 'restart', service }, ...unsigned };
      return `${node} refused to restart ${service}: it is not listed in orders.services in the relay profile`;
    }
    case 'command': {
      if (commands !== undefined && !commands.includes(work.command))
        return `${node} refused to run ${JSON.stringify(work.command)}: it is not listed in orders.commands in the relay profile`;
      // With PATH or LD_PRELOAD, a listed command could be made to run anything.
      const unlisted = Object.keys(work.envVars ?? {}).find(
        (name) => settings.envVars?.includes(name) !== true,
      );
      if (commands !== undefined && unlisted !== undefined)
        return `${node} refused to set the variable ${unlisted}: it is not listed in orders.env_vars in the relay profile`;
      // So could its input, if it is an interpreter.
      if (commands !== undefined && work.attached?.input === true)
        return `${node} refused to pass input to the command, because its relay profile limits commands with orders.commands`;
      return allowedProgram(work, settings, { ...by, noop });
    }
    case 'script':
      if (work.sent === undefined && work.attached?.line === undefined)
        return `${node} received no file for ${work.name}`;
      return allowedProgram(work, settings, { ...by, noop });
    case 'task':
      if (tasks !== undefined && !tasks.includes(work.name))
        return `${node} refused to run the task ${work.name}: it is not listed in orders.tasks in the relay profile`;
      return allowedProgram(work, settings, { ...by, noop });
    case 'file': {
      // The order's process checks again, with the links resolved.
      const path = work.action === 'upload' ? work.destination : work.source;
      if (directories !== undefined && !isWithin(path, directories))
        return `${node} refused the ${work.action}: ${path} ${notInDirectories}`;
      return allowedProgram(work, settings, { ...by, noop });
    }
    case 'update':
      return allowedUpdate(work.signed, settings, { ...by, noop });
    case 'apply':
      if (
        work.environment !== undefined &&
        settings.classes !== 'server' &&
        settings.modulepath !== undefined
      )
        return `${node} cannot apply classes from the environment ${work.environment}: its relay profile sets orders.modulepath`;
      return allowedSections(work, settings, { ...by, noop });
    default:
      return work satisfies never;
  }
};

type SignedBy = Omit<SignatureCheck, 'kinds' | 'keys'>;

const unsigned = {
  contents: new Map<Packed, string>(),
  signatures: new Map<string, number>(),
} as const;

const allowedProgram = (
  work: ProgramWork,
  { take, signed: kinds = [], keys }: OrderSettings,
  by: SignedBy,
): Allowed | string => {
  const takesScripts = take.includes('script');
  const contents = new Map('sent' in work && work.sent !== undefined ? [[work, work.sent]] : []);
  if (work.signed === undefined)
    return { ...unsigned, work, contents, takesFiles: takesScripts && !kinds.includes('script') };
  const checked = checkSigned(work.signed, { ...by, kinds: ['program'], keys });
  if (typeof checked === 'string') return `${by.node} refused to run the ${work.kind}: ${checked}`;
  if (checked.content !== programText(work))
    return `${by.node} refused to run the ${work.kind}: the signature is for a different one`;
  return { work, contents, signatures: new Map([[checked.id, checked.untilMs]]), takesFiles: takesScripts };
};

const allowedUpdate = (signed: SignedText, { keys }: OrderSettings, by: SignedBy): Allowed | string => {
  const checked = checkSigned(signed, { ...by, kinds: ['update'], keys });
  if (typeof checked === 'string') return `${by.node} refused to update its relay: ${checked}`;
  const read = readPackageFacts(checked.content);
  if (!read.ok) return `${by.node} refused to update its relay: ${read.problem}`;
  const signatures = new Map([[checked.id, checked.untilMs]]);
  return { ...unsigned, work: undefined, update: read.value, signatures };
};

const allowedSections = (
  work: Extract<Work, { readonly kind: 'apply' }>,
  { keys }: OrderSettings,
  by: SignedBy,
): Allowed | string => {
  const contents = new Map<Packed, string | StoredPackage>();
  const signatures = new Map<string, number>();
  for (const section of work.sections) {
    if (section.kind !== 'catalog') continue;
    if (work.onlyCompile === true) return 'a signed catalog is already compiled';
    const checked = checkSigned(section.signed, {
      ...by,
      kinds: ['catalog', 'encrypted_catalog'],
      keys,
      isUsed: (id) => signatures.has(id) || by.isUsed(id),
    });
    if (typeof checked === 'string') return `${by.node} refused to apply the catalog: ${checked}`;
    const place = checked.kind === 'catalog' ? undefined : readStoredPackage(checked.content);
    if (place?.ok === false) return `${by.node} refused to apply the catalog: ${place.problem}`;
    contents.set(section, place?.value ?? checked.content);
    signatures.set(checked.id, checked.untilMs);
  }
  return { work, contents, signatures };
};
