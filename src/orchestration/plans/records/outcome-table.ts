/**
 * The steps of a large result, in a form whose size is known before the run starts. It has a row for each step, followed by one for each of
 * the step's targets, and three parts that are compressed separately:
 *
 *     tableRows        [{ name: 'deploy', targets: ['web1', 'web2'] }]     follows from the plan
 *     tableOutcomes    failed, changed, failed; then each row's lists      two bytes per row
 *     tableCauses      { texts: ['failed on web2', 'disk full'], rows: [1, 0, 2] }
 *
 * Nodes can report megabytes of different causes, so those get the remaining room, and are shortened to fit. An outcome is never dropped.
 */
import { shortened } from '../../../lib/values/index.ts';
import { list, object, segment, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { isOk, integerFromZero, readJson, type Outcome, type Plan, type StepResult } from '../model/index.ts';
import { compressed, compressedLengthMax, decompressed, uncompressedBytesMax } from './compression.ts';

export interface OutcomeTable {
  readonly tableRows: string;
  readonly tableOutcomes: string;
  /** Absent if there was no room for any. */
  readonly tableCauses?: string | undefined;
}

/** A target has no outcome if its step was excluded. */
type End = StepResult['leftOut'][string] | undefined;

/** The codes are stored. 0 stands for no outcome. */
const outcomeCodes: Readonly<Record<Outcome, number>> = {
  changed: 1,
  unchanged: 2,
  failed: 3,
  timed_out: 4,
  lost: 5,
  cancelled: 6,
  skipped: 7,
  stuck: 8,
};
const outcomeByCode = new Map(Object.entries(outcomeCodes).map(([name, code]) => [code, name as Outcome]));

type ListName = Exclude<
  keyof StepResult,
  'name' | 'outcome' | 'cause' | 'done' | 'unchanged' | 'leftOut' | 'unlisted'
>;

/** The bits are stored. In a step's row, a bit says that the list is present, and in a target's row, that it has the target. */
const listBits = Object.entries({
  due: 1,
  recompare: 2,
  ruledOut: 4,
  unordered: 8,
  halfDone: 16,
  interrupted: 32,
  failed: 64,
} satisfies Record<ListName, number>) as readonly (readonly [ListName, number])[];

/** Even the first length is a limit, because one cause can be shown for every row. */
const causeLengthMax = 2000;
const causeLengths = [causeLengthMax, 250, 100, 30];
const causeOmitted = 'the result had no room for the cause';

type Rows = readonly { readonly name: string; readonly targets: readonly string[] }[];

const rowsSchema = list(object({ name: segment, targets: list(segment) }));
const causesSchema = object({ texts: list(text), rows: list(integerFromZero) });

const rowsJson = (rows: Rows): string => JSON.stringify(rows.map(({ name, targets }) => ({ name, targets })));
const rowCount = (rows: Rows): number => rows.reduce((sum, { targets }) => sum + 1 + targets.length, 0);

/** No table of this plan is longer without its causes. The figure is rough if that already shows it to be within `enough`. */
export const tableLengthMax = ({ steps }: Plan, enough: number): number => {
  const [json, outcomes] = [rowsJson(steps), compressedLengthMax(2 * rowCount(steps))];
  const rough = compressedLengthMax(Buffer.byteLength(json)) + outcomes;
  return rough <= enough ? rough : compressed(json, 'brotli').length + outcomes;
};

const fittingCauses = (ends: readonly End[], lengthMax: number): string | undefined => {
  for (const causeLength of causeLengths) {
    const numbers = new Map<string, number>();
    const rows = ends.map((end) => {
      if (end?.cause === undefined) return 0;
      const cause = shortened(end.cause, causeLength);
      if (!numbers.has(cause)) numbers.set(cause, numbers.size + 1);
      return numbers.get(cause);
    });
    const texts = [...numbers.keys()];
    // This spares building a string of hundreds of megabytes.
    if (texts.reduce((sum, { length }) => sum + length, 0) > uncompressedBytesMax) continue;
    const json = Buffer.from(JSON.stringify({ texts, rows }));
    const stored = json.length > uncompressedBytesMax ? undefined : compressed(json, 'brotli');
    if (stored !== undefined && stored.length <= lengthMax) return stored;
  }
  return undefined;
};

/** `steps` are results of the plan's steps. The parts have at most `lengthMax` characters together, unless `tableLengthMax` is more. */
export const toOutcomeTable = (steps: readonly StepResult[], plan: Plan, lengthMax: number): OutcomeTable => {
  const targetsByStep = new Map(plan.steps.map(({ name, targets }) => [name, targets]));
  const rows = steps.map(({ name }) => ({ name, targets: targetsByStep.get(name) ?? [] }));
  const ends: End[] = [];
  const bits: number[] = [];
  for (const step of steps) {
    const endByNode = new Map<string, End>(Object.entries(step.leftOut));
    for (const node of step.done) endByNode.set(node, { outcome: 'changed' });
    for (const node of step.unchanged ?? []) endByNode.set(node, { outcome: 'unchanged' });
    const lists = listBits.flatMap(([name, bit]) => (step[name] ? { bit, nodes: new Set(step[name]) } : []));
    ends.push(step);
    bits.push(lists.reduce((sum, { bit }) => sum + bit, 0));
    for (const node of targetsByStep.get(step.name) ?? []) {
      ends.push(endByNode.get(node));
      bits.push(lists.reduce((sum, { bit, nodes }) => (nodes.delete(node) ? sum + bit : sum), 0));
      endByNode.delete(node);
    }
    if (endByNode.size > 0 || lists.some(({ nodes }) => nodes.size > 0))
      throw new Error(`the result of step ${step.name} names a node that is not one of its targets`);
  }
  const codes = ends.map((end) => (end === undefined ? 0 : outcomeCodes[end.outcome]));
  const tableRows = compressed(rowsJson(rows), 'brotli');
  const tableOutcomes = compressed(Uint8Array.from([...codes, ...bits]), 'brotli');
  const tableCauses = fittingCauses(ends, lengthMax - tableRows.length - tableOutcomes.length);
  return { tableRows, tableOutcomes, tableCauses };
};

/** `endAt(0)` and `bits[0]` are the step's own row. */
const stepOfRows = (
  { name, targets }: Rows[number],
  endAt: (row: number) => End,
  bits: Uint8Array,
): StepResult | undefined => {
  const own = endAt(0);
  if (own === undefined) return undefined;
  const [done, unchanged]: [string[], string[]] = [[], []];
  const leftOut: [string, NonNullable<End>][] = [];
  for (const [index, node] of targets.entries()) {
    const end = endAt(index + 1);
    if (end === undefined) continue;
    if (isOk(end.outcome)) done.push(node);
    else leftOut.push([node, end]);
    if (end.outcome === 'unchanged') unchanged.push(node);
  }
  const has = (row: number, bit: number): boolean => ((bits[row] ?? 0) & bit) !== 0;
  const lists: { [Name in ListName]?: readonly string[] } = {};
  for (const [listName, bit] of listBits)
    if (has(0, bit)) lists[listName] = targets.filter((_, index) => has(index + 1, bit));
  return {
    name,
    ...own,
    done,
    ...(unchanged.length > 0 && { unchanged }),
    ...lists,
    leftOut: Object.fromEntries(leftOut),
  };
};

export const fromOutcomeTable = (table: OutcomeTable): RecordReadResult<readonly StepResult[]> => {
  const damaged = { ok: false, problem: 'the result has a damaged table of outcomes' } as const;
  const rows = readJson(
    decompressed(table.tableRows, 'brotli'),
    'the result',
    rowsSchema,
    uncompressedBytesMax,
  );
  if (!rows.ok) return rows;
  const causes =
    table.tableCauses === undefined
      ? undefined
      : readJson(decompressed(table.tableCauses, 'brotli'), 'the result', causesSchema, uncompressedBytesMax);
  if (causes?.ok === false) return causes;
  const count = rowCount(rows.value);
  const bytes = decompressed(table.tableOutcomes, 'brotli');
  if (bytes.length !== 2 * count || (causes?.value.rows.length ?? count) !== count) return damaged;
  if (bytes.subarray(0, count).some((code) => code !== 0 && !outcomeByCode.has(code))) return damaged;

  const texts = [undefined, ...(causes?.value.texts ?? []).map((one) => shortened(one, causeLengthMax))];
  const endAt = (row: number): End => {
    const outcome = outcomeByCode.get(bytes[row] ?? 0);
    if (outcome === undefined) return undefined;
    if (causes === undefined) return isOk(outcome) ? { outcome } : { outcome, cause: causeOmitted };
    const cause = texts[causes.value.rows[row] ?? 0];
    return cause === undefined ? { outcome } : { outcome, cause };
  };
  const steps: StepResult[] = [];
  let first = 0;
  for (const row of rows.value) {
    const offset = first;
    const step = stepOfRows(row, (at) => endAt(offset + at), bytes.subarray(count + offset));
    if (step === undefined) return damaged;
    steps.push(step);
    first += 1 + row.targets.length;
  }
  return { ok: true, value: steps };
};
