/** The view of a step's output. Running nodes are shown separately, and finished nodes with identical output are grouped. */
import {
  isOutcome,
  isProgramWork,
  orderKey,
  type Step,
  type TargetView,
} from '../../../orchestration/plans/index.ts';
import type { PrintedGroup, ShownOutput, Tone, Topic, ViewOf } from '../../models/index.ts';
import { linesFrom, type FollowedOutput, type OrderOutput } from '../facts/followed-output.ts';
import type { Picture } from './picture.ts';
import { toneInPlan } from './plans-picture.ts';
import { namesOf } from './rows.ts';

const groupsMax = 20;
/** How many nodes are asked for what they print, those in trouble first. */
const askedMax = 20;
/** Of each group, if there are several nodes. */
const linesMax = 100;
/** The outcome has the last 4 KiB. Of a single node, more is asked for. */
const tailBytes = 64 * 1024;
/** With more steps, a page would be long, and nodes would be asked for what nobody looks at. */
const openStepsMax = 8;

/** Undefined if a node prints nothing there. */
export const shownOutputOf = (work: Step['work'], steps: number): ShownOutput | undefined => {
  if (isProgramWork(work)) return steps <= openStepsMax ? 'open' : 'closed';
  return work.kind === 'apply' || work.kind === 'agent' ? 'closed' : undefined;
};

const places: Readonly<Record<Tone, number>> = { bad: 0, busy: 1, waiting: 2, good: 3, off: 4 };

type Output = Pick<FollowedOutput, 'known' | 'ask'>;

export const outputView = (
  { plans, offers }: Picture,
  { plan, run, step, node }: Extract<Topic, { readonly kind: 'output' }>,
  output: Output,
): ViewOf<'output'> => {
  const state = plans.byRun.get(run);
  const found = state?.facts.plan === plan ? state.view().steps.find(({ name }) => name === step) : undefined;
  const targets = (found?.targets ?? [])
    .filter((target) => (node === undefined || target.node === node) && hasBegun(target))
    .toSorted((a, b) => places[toneInPlan(a.status)] - places[toneInPlan(b.status)]);
  const groups = new Map<string, Group>();
  let others = 0;
  let asked = 0;
  for (const target of targets) {
    const order = orderKey(target.node, run, `${step}.${Math.max(1, target.attempt)}`);
    let printed = printedSoFar(target, output.known(order), node !== undefined);
    if (printed === undefined && asked < askedMax) {
      asked += 1;
      printed = output.ask(order, Math.max(0, (target.output?.bytes ?? 0) - tailBytes));
    }
    const id = printed === undefined ? '' : idOfGroup(target, printed);
    const group = groups.get(id);
    if (group !== undefined) group.nodes.push(target.node);
    else if (printed === undefined || groups.size >= groupsMax) others += 1;
    else groups.set(id, { nodes: [target.node], first: target, printed });
  }
  return {
    kind: 'output',
    others,
    groups: [...groups.values()].map(({ nodes, first, printed }): PrintedGroup => {
      const { status, exitCode = 0 } = first;
      const lines = node === undefined ? printed.lines.slice(-linesMax) : printed.lines;
      const isCut = printed.isCut || lines.length < printed.lines.length;
      return {
        id: first.node,
        nodes: namesOf(nodes),
        tone: toneInPlan(status),
        status: status === 'failed' && exitCode !== 0 ? `failed with exit code ${exitCode}` : status,
        lines,
        ...(lines.length === 0 && {
          none: printed.problem ?? (printed.isWhole ? 'No output.' : 'No output yet.'),
        }),
        ...(isCut && { command: offers.outputCommand(run, first.node) }),
      };
    }),
  };
};

interface Group {
  readonly nodes: string[];
  readonly first: TargetView;
  readonly printed: OrderOutput;
}

/** Thousands of nodes can have ended, and most of them stand as they did. */
const ids = new WeakMap<OrderOutput, string>();

/** Equal outputs have the same one. A node that is at work stands alone, since the next line can be another one. */
const idOfGroup = ({ node, status, exitCode }: TargetView, printed: OrderOutput): string => {
  if (!isOutcome(status)) return node;
  const { problem = '', lines } = printed;
  const id =
    ids.get(printed) ?? `${status} ${exitCode ?? ''} ${problem}\n${lines.map(({ text }) => text).join('\n')}`;
  ids.set(printed, id);
  return id;
};

const hasBegun = ({ status, attempt }: TargetView): boolean =>
  isOutcome(status)
    ? status !== 'skipped' && (attempt > 0 || status !== 'cancelled')
    : attempt > 0 && status !== 'ordered';

/** Undefined if the node has to be asked: it is at work, or only it knows what Puppet has said, or all of a long output. */
const printedSoFar = (
  { status, output: told }: TargetView,
  read: OrderOutput | undefined,
  isAlone: boolean,
): OrderOutput | undefined => {
  if (told === undefined || !isOutcome(status)) return undefined;
  if (read?.isWhole === true && read.problem === undefined) return read;
  const end = ends.get(told) ?? endOf(told);
  ends.set(told, end);
  return end.isCut && isAlone ? undefined : end;
};

/** Of outputs in the store. */
const ends = new WeakMap<object, OrderOutput>();

const endOf = ({ text, bytes }: NonNullable<TargetView['output']>): OrderOutput => ({
  lines: linesFrom([], text === '' ? [] : text.replace(/\n$/, '').split('\n')),
  isCut: Buffer.byteLength(text) < bytes,
  isWhole: true,
});
