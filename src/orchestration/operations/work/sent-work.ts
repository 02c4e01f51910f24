/** Turns local scripts and tasks into work for nodes. Their files are stored once, encrypted for the target nodes. */
import { amountOfBytes } from '../../../lib/text/index.ts';
import {
  jsonText,
  parseStepName,
  sentModesName,
  type Plan,
  type ScriptWork,
  type Sent,
  type Step,
  type TaskWork,
} from '../../plans/model/index.ts';
import { sentBytesMax } from '../../plans/records/index.ts';
import { checksumOf } from '../../work/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { refuseOldRelays } from '../nodes/known-nodes.ts';
import type { Targets } from '../nodes/targets.ts';
import type { PlanToRun } from '../plans/compile.ts';
import { normalizeWindowsScript } from '../plans/script-files.ts';
import { encryptedPackage, storePackage } from './packages.ts';
import type { Payload } from './payload.ts';

/** Nodes should download larger files from elsewhere. */
const filesBytesMax = 4 * 1024 * 1024;

/** The work, which goes into each order, and its payload: the files and sensitive parameters, which are stored separately. */
export interface Packed<Work> {
  readonly work: Work;
  readonly payload: Payload;
}

export const scriptWork = (
  name: string,
  script: Uint8Array,
  scriptArguments: readonly string[],
): Packed<ScriptWork> => {
  const content = normalizeWindowsScript(name, script);
  if (typeof content === 'string') throw new OrchestrationError('invalid_request', content);
  return {
    work: { kind: 'script', name, arguments: scriptArguments, sum: checksumOf(content) },
    payload: { files: new Map([[name, content]]) },
  };
};

const checkFilesSize = (work: ScriptWork | TaskWork, files: Payload['files']): void => {
  const bytes = [...files.values()].reduce((sum, { length }) => sum + length, 0);
  if (bytes > filesBytesMax)
    throw new OrchestrationError(
      'invalid_request',
      `the files of ${work.name} total ${amountOfBytes(bytes)}: the limit is ${amountOfBytes(filesBytesMax)}`,
    );
};

const filesAsBase64 = (files: Payload['files'], modes: Payload['modes']): Record<string, string> => {
  const contents = [...files];
  // The permission bits travel as one more file, under a reserved name.
  if (modes !== undefined) contents.push([sentModesName, Buffer.from(jsonText(Object.fromEntries(modes)))]);
  return Object.fromEntries(
    contents.map(([name, content]) => [name, Buffer.from(content).toString('base64')]),
  );
};

/** Encrypts and stores the files and secrets, and returns the work with a reference to them. */
export const sendPayload = async <Work extends ScriptWork | TaskWork>(
  context: OperationContext,
  work: Work,
  { files, modes, secrets = {} }: Payload,
  { nodes, known: allNodes }: Targets,
): Promise<Work> => {
  refuseOldRelays(nodes, allNodes);
  const nodeRecords = new Map(allNodes.map(({ name, nodeRecord }) => [name, nodeRecord]));
  const accepts = (node: string, kind: 'script' | 'task'): boolean =>
    nodeRecords.get(node)?.takes.includes(kind) === true;
  // Store nothing if a node does not accept this kind of order. Starting the run then fails with the reason.
  if (!nodes.every((node) => accepts(node, work.kind))) return work;
  // Only a node that accepts scripts accepts a task's files. Any other node must have the task in its own modules.
  const sendsFiles = work.kind === 'script' || nodes.some((node) => accepts(node, 'script'));
  const hasSecrets = Object.keys(secrets).length > 0;
  if (!sendsFiles && !hasSecrets) return work;

  if (sendsFiles) checkFilesSize(work, files);
  const sent: Sent = {
    files: sendsFiles ? filesAsBase64(files, modes) : {},
    ...(hasSecrets && { parameters: secrets }),
  };
  const json = jsonText(sent);
  if (Buffer.byteLength(json) > sentBytesMax)
    throw new OrchestrationError(
      'invalid_request',
      `the files and sensitive parameters of ${work.name} exceed ${amountOfBytes(sentBytesMax)}: have the nodes download them instead`,
    );
  const encrypted = await encryptedPackage(context, json, { nodes, known: allNodes });
  await storePackage(context, encrypted);
  // `place` is the package's digest and number of parts, by which a relay finds it in the store.
  return { ...work, sent: encrypted.place };
};

/** Steps that need the same files and secrets, such as one step of a loop for all its nodes. */
interface PayloadGroup {
  readonly work: ScriptWork | TaskWork;
  readonly steps: Step[];
}

const payloadGroupsOf = ({ plan, payloadOf }: PlanToRun): Iterable<PayloadGroup> => {
  const groups = new Map<string, PayloadGroup>();
  for (const step of plan.steps) {
    const { name, work } = step;
    if (work.kind !== 'script' && work.kind !== 'task') continue;
    const checksums = work.kind === 'script' ? work.sum : work.sums;
    const key = jsonText([parseStepName(name).shared, work.name, checksums, payloadOf(work).secrets ?? {}]);
    const group = groups.get(key) ?? { work, steps: [] };
    group.steps.push(step);
    groups.set(key, group);
  }
  return groups.values();
};

/** Stores the payload of each script and task step, and returns the plan with references to those payloads. */
export const withPayloads = async (context: OperationContext, prepared: PlanToRun): Promise<Plan> => {
  const { plan, known, payloadOf } = prepared;
  const places = new Map<Step, ScriptWork['sent']>();
  for (const { work, steps } of payloadGroupsOf(prepared)) {
    const nodes = [...new Set(steps.flatMap(({ targets }) => targets))];
    const { sent } = await sendPayload(context, work, payloadOf(work), { nodes, known });
    for (const step of steps) places.set(step, sent);
  }
  const withPlace = (step: Step): Step => {
    const sent = places.get(step);
    const { work } = step;
    return sent !== undefined && (work.kind === 'script' || work.kind === 'task')
      ? { ...step, work: { ...work, sent } }
      : step;
  };
  return { ...plan, steps: plan.steps.map(withPlace) };
};
