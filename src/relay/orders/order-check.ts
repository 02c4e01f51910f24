/** Checks whether the relay's profile allows an order, and determines the work to do. */
import {
  hasOwnSignature,
  kindText,
  signingAdvice,
  type CatalogSection,
  type Order,
  type PackageFacts,
  type ProgramWork,
  type ScriptWork,
  type SignedText,
  type StoredPackage,
  type TaskWork,
  type Work,
} from '../../orchestration/plans/model/index.ts';
import {
  canonicalWorkJson,
  readPackageFacts,
  readStoredPackage,
} from '../../orchestration/plans/records/index.ts';
import { checkSigned } from '../../orchestration/work/index.ts';
import type { SignatureCheck } from '../../orchestration/work/index.ts';
import { isWithin, notInDirectories } from './allowed-directories.ts';
import type { ProcessWork } from './order-tasks.ts';
import type { OrderSettings } from './settings.ts';

/** A part of an order whose content can be sent separately, as a package in the store. */
export type PackagedPart = CatalogSection | ScriptWork | TaskWork;

export interface AllowedWork {
  /** The work for a separate process. Undefined if the relay only has to restart itself, as for an update. */
  readonly work: ProcessWork | undefined;
  /** For an update: the version to run after the restart. */
  readonly update?: PackageFacts;
  /** For each catalog, script or task: its content, or the location of its package in the store. */
  readonly contents: ReadonlyMap<PackagedPart, string | StoredPackage>;
  /** A signature is valid only once. These are the ids of those that the order uses, each with its expiry time. */
  readonly signatures: ReadonlyMap<string, number>;
  /** Whether a task may use files sent with the order. They are new code, so this requires that a script would be accepted too. */
  readonly takesFiles?: boolean;
}

export interface OrderCheckContext extends Pick<SignatureCheck, 'node' | 'ownNames' | 'nowMs' | 'isUsed'> {
  readonly settings: OrderSettings | undefined;
  /** Why the state directory is insecure: how other users could change it. Undefined if it is secure. */
  readonly stateDirectoryProblem: string | undefined;
  /** The order is a verified step of a signed plan, and so needs no signature of its own. */
  readonly isSignedStep: boolean;
}

/** The message that says why an order is refused. */
type Refusal = string;

/** The context for `checkSigned`, which returns the signed content, or a string that says why the signature is invalid. */
type SignatureContext = Omit<SignatureCheck, 'kinds' | 'keys'>;

const noContentsOrSignatures = {
  contents: new Map<PackagedPart, string>(),
  signatures: new Map<string, number>(),
} as const;

export const insecureDirectoryCause = (problem: string): string =>
  `the relay's state directory is insecure (${problem})`;

export const checkOrder = ({ work, noop }: Order, context: OrderCheckContext): AllowedWork | Refusal => {
  const { settings, stateDirectoryProblem, node } = context;
  if (stateDirectoryProblem !== undefined)
    return `${node} does not accept orders: ${insecureDirectoryCause(stateDirectoryProblem)}`;
  if (settings === undefined)
    return `${node} does not accept orders: its relay profile has no "orders" section`;
  const { take: acceptedKinds, signed: kindsNeedingSignature = [] } = settings;
  if (!acceptedKinds.includes(work.kind))
    return `${node} does not accept ${work.kind} orders: its relay profile allows only ${acceptedKinds.join(', ')}`;
  const isSigned = context.isSignedStep || hasOwnSignature(work);
  if (kindsNeedingSignature.includes(work.kind) && !isSigned)
    return `${node} accepts ${kindText(work.kind)} only with an operator's signature: ${signingAdvice(work)}`;
  // `onlyCompile` asks for a catalog to be compiled but not applied, which needs a Puppet server.
  if ('onlyCompile' in work && settings.classes !== 'server')
    return `${node} does not compile its classes on a Puppet server: see orders.classes in its relay profile`;
  return checkWork(work, settings, { ...context, noop });
};

/** Applies the rules for the work's kind. If the profile omits `tasks` or `directories`, it allows all of them. */
const checkWork = (work: Work, settings: OrderSettings, context: SignatureContext): AllowedWork | Refusal => {
  const { services, tasks, directories } = settings;
  const { node } = context;
  switch (work.kind) {
    case 'agent':
    case 'reboot':
      return { work, ...noContentsOrSignatures };
    case 'restart': {
      const { service } = work;
      // Without a service, the relay restarts itself.
      if (service === undefined) return { work: undefined, ...noContentsOrSignatures };
      if (services.includes(service))
        return { work: { kind: 'restart', service }, ...noContentsOrSignatures };
      return `${node} refused to restart ${service}: it is not listed in orders.services in the relay profile`;
    }
    case 'command':
      return commandRefusal(work, settings, node) ?? checkProgram(work, settings, context);
    case 'script':
      // A script is either a file in the store (`sent`), or a shell line that the client streams to the node (`attached.line`).
      if (work.sent === undefined && work.attached?.line === undefined)
        return `${node} received no file for ${work.name}`;
      return checkProgram(work, settings, context);
    case 'task':
      if (tasks !== undefined && !tasks.includes(work.name))
        return `${node} refused to run the task ${work.name}: it is not listed in orders.tasks in the relay profile`;
      return checkProgram(work, settings, context);
    case 'file': {
      // The order's process checks again, with the links resolved.
      const path = work.action === 'upload' ? work.destination : work.source;
      if (directories !== undefined && !isWithin(path, directories))
        return `${node} refused the ${work.action}: ${path} ${notInDirectories}`;
      return checkProgram(work, settings, context);
    }
    case 'update':
      return checkUpdate(work.signed, settings, context);
    case 'apply': {
      const usesFixedModulepath = settings.classes !== 'server' && settings.modulepath !== undefined;
      if (work.environment !== undefined && usesFixedModulepath)
        return `${node} cannot apply classes from the environment ${work.environment}: its relay profile sets orders.modulepath`;
      return checkSections(work, settings, context);
    }
    default:
      return work satisfies never;
  }
};

/** Enforces the profile's list of commands, if it has one. */
const commandRefusal = (
  work: Extract<Work, { readonly kind: 'command' }>,
  { commands, envVars: allowedVariables = [] }: OrderSettings,
  node: string,
): Refusal | undefined => {
  if (commands === undefined) return undefined;
  if (!commands.includes(work.command))
    return `${node} refused to run ${JSON.stringify(work.command)}: it is not listed in orders.commands in the relay profile`;
  // With PATH or LD_PRELOAD, a listed command could be made to run anything.
  const unlisted = Object.keys(work.envVars ?? {}).find((name) => !allowedVariables.includes(name));
  if (unlisted !== undefined)
    return `${node} refused to set the variable ${unlisted}: it is not listed in orders.env_vars in the relay profile`;
  // If the listed command is an interpreter, its input could also make it run anything.
  if (work.attached?.input === true)
    return `${node} refused to pass input to the command, because its relay profile limits commands with orders.commands`;
  return undefined;
};

/** Verifies the signature of a command, script, task or file transfer, if it has one. */
const checkProgram = (
  work: ProgramWork,
  { take: acceptedKinds, signed: kindsNeedingSignature = [], keys }: OrderSettings,
  context: SignatureContext,
): AllowedWork | Refusal => {
  const acceptsScripts = acceptedKinds.includes('script');
  const contents = new Map<PackagedPart, string | StoredPackage>();
  if ('sent' in work && work.sent !== undefined) contents.set(work, work.sent);
  if (work.signed === undefined) {
    const acceptsUnsignedScripts = acceptsScripts && !kindsNeedingSignature.includes('script');
    return { contents, signatures: new Map(), work, takesFiles: acceptsUnsignedScripts };
  }
  const verified = checkSigned(work.signed, { ...context, kinds: ['program'], keys });
  if (typeof verified === 'string') return `${context.node} refused to run the ${work.kind}: ${verified}`;
  if (verified.content !== canonicalWorkJson(work))
    return `${context.node} refused to run the ${work.kind}: the signature is for a different one`;
  return {
    work,
    contents,
    signatures: new Map([[verified.id, verified.untilMs]]),
    takesFiles: acceptsScripts,
  };
};

const checkUpdate = (
  signed: SignedText,
  { keys }: OrderSettings,
  context: SignatureContext,
): AllowedWork | Refusal => {
  const verified = checkSigned(signed, { ...context, kinds: ['update'], keys });
  if (typeof verified === 'string') return `${context.node} refused to update its relay: ${verified}`;
  const facts = readPackageFacts(verified.content);
  if (!facts.ok) return `${context.node} refused to update its relay: ${facts.problem}`;
  const signatures = new Map([[verified.id, verified.untilMs]]);
  return { ...noContentsOrSignatures, work: undefined, update: facts.value, signatures };
};

/** Verifies the signature of each catalog in an `apply` order. Its other sections are classes, which have none. */
const checkSections = (
  work: Extract<Work, { readonly kind: 'apply' }>,
  { keys }: OrderSettings,
  context: SignatureContext,
): AllowedWork | Refusal => {
  const contents = new Map<PackagedPart, string | StoredPackage>();
  const signatures = new Map<string, number>();
  for (const section of work.sections) {
    if (section.kind !== 'catalog') continue;
    if (work.onlyCompile === true) return 'a signed catalog is already compiled';
    const verified = checkSigned(section.signed, {
      ...context,
      kinds: ['catalog', 'encrypted_catalog'],
      keys,
      isUsed: (id) => signatures.has(id) || context.isUsed(id),
    });
    if (typeof verified === 'string') return `${context.node} refused to apply the catalog: ${verified}`;
    if (verified.kind === 'catalog') {
      contents.set(section, verified.content);
    } else {
      // For an encrypted catalog, the signed content describes its package in the store.
      const storedPackage = readStoredPackage(verified.content);
      if (!storedPackage.ok) return `${context.node} refused to apply the catalog: ${storedPackage.problem}`;
      contents.set(section, storedPackage.value);
    }
    signatures.set(verified.id, verified.untilMs);
  }
  return { work, contents, signatures };
};
