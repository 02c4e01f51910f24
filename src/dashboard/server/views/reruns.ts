/** The views of automatic reruns: the site's page, and the part of a node's page. */
import type {
  ChangeRow,
  InputRow,
  NodeReruns,
  RerunRow,
  RowRange,
  StatusTone,
  ViewOf,
} from '../../models/index.ts';
import type { MissedChange } from '../history/missed-reruns.ts';
import { inputsOf, mergedByLabel, type InputReport, type NodeReport } from './rerun-inputs.ts';
import { nameSampleOf, rowsInRange } from './rows.ts';
import type { Snapshot } from './snapshot.ts';

type Inputs = Pick<Snapshot, 'facts' | 'offers'>;

/** The list of nodes has the rest. */
const changesMax = 100;

const byName = new Intl.Collator('en', { numeric: true });

/** The statuses that the page shows, in its order. */
const tones = {
  'needs attention': 'bad',
  running: 'busy',
  waiting: 'waiting',
  'would rerun': 'waiting',
  paused: 'approval',
  held: 'off',
  current: 'good',
} as const satisfies Record<string, StatusTone>;

type Status = keyof typeof tones;

const statusOf = ({ status, code, needsAttention }: NodeReport): Status => {
  if (needsAttention) return 'needs attention';
  if (code === 'report') return 'would rerun';
  return code === 'paused' ? 'paused' : status;
};

const detailOf = ({ code, detail, run, pausedBy }: NodeReport): string => {
  // A pause is a node's status only while it holds a rerun back.
  const pause = pausedBy !== undefined && code !== 'paused' ? `paused by ${pausedBy}` : '';
  return [code === 'report' || run !== undefined ? '' : detail, pause].filter(Boolean).join('; ');
};

const rerunRow = ({ offers }: Pick<Inputs, 'offers'>, report: NodeReport): RerunRow => {
  const { node, run, reason = '', outdatedSinceMs, pausedBy, needsAttention } = report;
  const status = statusOf(report);
  return {
    id: node,
    tone: tones[status],
    status,
    detail: detailOf(report),
    reason,
    ...(run !== undefined && { run }),
    ...(outdatedSinceMs !== undefined && { outdatedSinceMs }),
    actions: offers.forReruns({ node, isPaused: pausedBy !== undefined, isStopped: needsAttention }),
  };
};

/** Omits held nodes, which do not get the change by a rerun. */
const changeRows = (nodes: readonly NodeReport[]): readonly ChangeRow[] => {
  const changes = new Map<string, { readonly names: string[]; sinceMs: number }>();
  for (const { node, status, code, reason, outdatedSinceMs = Infinity } of nodes) {
    if (reason === undefined || (status === 'held' && code !== 'report')) continue;
    const change = changes.get(reason) ?? { names: [], sinceMs: Infinity };
    changes.set(reason, change);
    change.names.push(node);
    change.sinceMs = Math.min(change.sinceMs, outdatedSinceMs);
  }
  return [...changes]
    .toSorted(([, one], [, other]) => one.sinceMs - other.sinceMs || 0)
    .slice(0, changesMax)
    .map(([reason, { names, sinceMs }]) => ({
      id: reason,
      reason,
      nodes: nameSampleOf(names),
      ...(sinceMs < Infinity && { sinceMs }),
    }));
};

const medianOf = (waits: MissedChange['waits']): number =>
  waits.map(([, ms]) => ms).toSorted((one, other) => one - other)[Math.floor(waits.length / 2)] ?? 0;

const missedView = (changes: readonly MissedChange[]): NonNullable<ViewOf<'reruns'>['missed']> => {
  const allWaits = changes.flatMap(({ waits }) => waits);
  return {
    reruns: allWaits.length,
    medianWaitMs: medianOf(allWaits),
    changes: changes.slice(0, changesMax).map(({ reason, sinceMs, waits }) => ({
      id: `${sinceMs} ${reason}`,
      reason,
      sinceMs,
      nodes: nameSampleOf(waits.map(([node]) => node).sort(byName.compare)),
      medianWaitMs: medianOf(waits),
      longestWaitMs: Math.max(0, ...waits.map(([, ms]) => ms)),
    })),
  };
};

/** Searches what the node's row shows, and its inputs. */
const matchesFilter = (report: NodeReport, filter: string): boolean =>
  filter === '' ||
  [
    report.node,
    statusOf(report),
    detailOf(report),
    report.reason ?? '',
    ...report.inputs.map(({ name }) => name),
  ].some((text) => text.toLowerCase().includes(filter));

const statusOrder = Object.keys(tones) as readonly Status[];

/** Everything that does not depend on the viewer or the filter. */
const summarize = ({ report, missed }: Inputs['facts']['reruns']) => {
  const all = (report?.nodes ?? []).toSorted((one, other) => byName.compare(one.node, other.node));
  const groups = statusOrder.map((status) => ({
    status,
    nodes: all.filter((node) => statusOf(node) === status),
  }));
  return {
    sorted: groups.flatMap(({ nodes }) => nodes),
    counts: groups
      .filter(({ nodes }) => nodes.length > 0)
      .map(({ status, nodes }) => ({ status, tone: tones[status], count: nodes.length })),
    changes: changeRows(all),
    ...(missed.length > 0 && { missed: missedView(missed) }),
  };
};

const summaryCache = new WeakMap<object, ReturnType<typeof summarize>>();

export const rerunsView = (
  inputs: Inputs,
  { filter, window }: { readonly filter: string; readonly window: RowRange },
): ViewOf<'reruns'> => {
  const { reruns } = inputs.facts;
  const { report, problem } = reruns;
  const summary = summaryCache.get(reruns) ?? summarize(reruns);
  summaryCache.set(reruns, summary);
  const { sorted, ...rest } = summary;
  const shown = sorted.filter((node) => matchesFilter(node, filter.toLowerCase()));
  const isActive = report !== undefined && report.mode !== 'off';
  const site = { isPaused: report?.pausedBy !== undefined, isStopped: sorted[0]?.needsAttention === true };
  return {
    kind: 'reruns',
    ...(report && { mode: report.mode }),
    ...(report?.pausedBy !== undefined && { pausedBy: report.pausedBy }),
    ...rest,
    nodes: rowsInRange(shown, window, (node) => rerunRow(inputs, node)),
    actions: isActive ? inputs.offers.forReruns(site) : [],
    unseen: problem === undefined ? [] : [problem],
  };
};

const inputTones: Readonly<Record<InputReport['state'], StatusTone>> = {
  current: 'good',
  changed: 'waiting',
  unknown: 'off',
};

const inputRow = (
  { kind, name, state }: Pick<InputReport, 'kind' | 'name' | 'state'>,
  index: number,
): Omit<InputRow, 'nodes'> => ({
  // Queries can have the same label.
  id: `${index} ${name}`,
  kind,
  name,
  tone: inputTones[state],
  status: state,
});

/** Undefined while reruns are off. */
export const nodeReruns = (inputs: Inputs, node: string): NodeReruns | undefined => {
  const { report } = inputs.facts.reruns;
  if (report === undefined || report.mode === 'off') return undefined;
  const own = report.nodes.find((one) => one.node === node);
  const { all } = inputsOf(inputs.facts);
  const changedFirst = (own?.inputs ?? []).toSorted(
    (one, other) => Number(one.state === 'current') - Number(other.state === 'current'),
  );
  return {
    ...(own && { status: rerunRow(inputs, own) }),
    inputs: changedFirst.map((input, index) => ({
      ...inputRow(input, index),
      nodes: { total: input.producerCount, first: nameSampleOf(input.producers).first },
    })),
    contributions: mergedByLabel(all.filter(({ producers }) => producers.includes(node))).map(
      ({ consumers, ...input }, index) => ({
        ...inputRow(
          { ...input, state: consumers.find(({ state }) => state !== 'current')?.state ?? 'current' },
          index,
        ),
        nodes: nameSampleOf(consumers.map((consumer) => consumer.report.node)),
      }),
    ),
    mayContributeToMore: all.some(
      ({ producers, producerCount }) => producerCount > producers.length && !producers.includes(node),
    ),
  };
};
