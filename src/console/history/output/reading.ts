/** Formats archived output for a reader: only what that person may read from the node, with a note on anything that is missing. */
import { amountOfBytes } from '../../../lib/text/index.ts';
import { outputTitle, type OutputOrigin } from '../../../orchestration/operations/index.ts';
import { printedLine, printedLines } from '../../../orchestration/outputs/index.ts';
import { orderResultKey } from '../../../protocol/keys/index.ts';
import type { HistoryDetails } from '../entries.ts';
import type { HistoryReader } from '../visibility.ts';
import {
  needsFetch,
  type ArchivedOutput,
  type NodeOutput,
  type OrderProblem,
  type RunProblem,
} from './records.ts';
import type { OutputStore } from './store.ts';

/** What is needed of a history entry to find its output. */
export interface OutputEntry {
  readonly id: string;
  readonly run?: string;
  readonly status: string;
}

interface ShownOutput extends Omit<OutputOrigin, 'node'> {
  readonly text: string;
  readonly omittedBytes: number;
  /** What is missing, and why. Absent if the text is complete. */
  readonly note?: string;
}

export interface ShownNodeOutput {
  readonly outputs: readonly ShownOutput[];
  /** Why outputs are not listed. */
  readonly note?: string;
}

export const deniedAdvice =
  "the servers' policies do not let the console read it. Allow console:console to get and list nodes/*/orders/**";

const privateNote = 'This output is private or sensitive, so it is never kept.';

const runNotes: Readonly<Record<RunProblem | 'queued', string>> = {
  queued: 'The console has not copied the output yet. Try again shortly.',
  disabled: 'The output was not kept, because history.output.retain_days was 0.',
  expired: 'The output has expired, as history.output.retain_days specifies.',
  evicted: 'The output was deleted to make room for newer runs, as history.output.total_size specifies.',
  private: privateNote,
  unreadable: 'The output is missing: the servers had deleted the run, or did not let the console read it.',
};

const causes: Readonly<Record<Exclude<OrderProblem, 'private'>, string>> = {
  pending: 'the console has not fetched it from the node yet',
  offline: 'the node was offline, or did not finish sending it',
  denied: deniedAdvice,
  gone: 'the node did not have it when the console asked',
  too_old: "the node's relay was too old to send it to a console. Upgrade it",
  no_relay: 'the node has no relay. See its report in PuppetDB',
};

/** The start of the note for output that could not be fetched completely. */
const whatIsMissing = ({ text, omittedBytes, printedBytes }: ArchivedOutput): string => {
  if (text === '') return 'The output is missing';
  const isTotalSizeKnown = printedBytes !== undefined;
  if (omittedBytes > 0 && isTotalSizeKnown)
    return `The first ${amountOfBytes(omittedBytes)} of the output are missing`;
  return 'Part of the output may be missing';
};

/** Explains what one order's output lacks. Undefined if it is complete. */
const noteOf = (
  output: ArchivedOutput,
  { setting: limitName, dueAtMs: nextFetchAtMs }: NodeOutput,
): string | undefined => {
  const { omittedBytes, isLimited = false, problem } = output;
  if (problem === 'private') return privateNote;
  if (problem !== undefined) {
    const note = `${whatIsMissing(output)}: ${causes[problem]}.`;
    const hasTriedToFetch = problem !== 'pending';
    const willRetry = hasTriedToFetch && needsFetch(output) && nextFetchAtMs !== undefined;
    return willRetry ? `${note} The console keeps trying until three days after the run.` : note;
  }
  const amount = amountOfBytes(omittedBytes);
  if (isLimited) return `The first ${amount} were not kept, as history.output.${limitName} specifies.`;
  if (omittedBytes === 0) return undefined;
  return `The first ${amount} are missing: the node had discarded them.`;
};

const shownOutput = (output: ArchivedOutput, archive: NodeOutput): ShownOutput => {
  const { step, phase, attempt, text, omittedBytes } = output;
  const note = noteOf(output, archive);
  return { step, ...(phase && { phase }), attempt, text, omittedBytes, ...(note !== undefined && { note }) };
};

/** Why the entry has no output at all. Undefined if its output was kept. */
export const missingRunOutputNote = async (
  store: OutputStore,
  entry: OutputEntry,
): Promise<string | undefined> => {
  if (entry.run === undefined) return 'This entry is not a run, so it has no output.';
  if (entry.status === 'running') return 'The output is copied when the run has finished.';
  const status = await store.status(entry.id);
  if (status === undefined)
    return 'The output was not kept, because an older version of the console archived this run.';
  return status === 'kept' ? undefined : runNotes[status];
};

export const printedNodeOutput = async (
  store: OutputStore,
  reader: HistoryReader,
  entry: OutputEntry,
  node: string,
): Promise<ShownNodeOutput> => {
  const runNote = await missingRunOutputNote(store, entry);
  if (runNote !== undefined) return { outputs: [], note: runNote };
  const archive = await store.node(entry.id, node);
  if (archive === undefined || archive.outputs.length === 0) {
    // Check again, because the run's output may have been deleted in the meantime.
    const deletionNote = await missingRunOutputNote(store, entry);
    return { outputs: [], note: deletionNote ?? 'The node has no output of this run.' };
  }
  const outputs = archive.outputs
    .filter(({ order }) => reader.allows('get', orderResultKey(order)))
    .map((output) => shownOutput(output, archive));
  if (outputs.length === archive.outputs.length) return { outputs };
  return {
    outputs,
    note: `You lack permission to read ${outputs.length > 0 ? 'some of ' : ''}this node's output.`,
  };
};

const plainText = (text: string): string =>
  printedLines(text)
    .map((line) => `${line}\n`)
    .join('');

/** Without colours and control characters. */
export const nodeOutput: typeof printedNodeOutput = async (...request) => {
  const { outputs, ...rest } = await printedNodeOutput(...request);
  return { outputs: outputs.map((output) => ({ ...output, text: plainText(output.text) })), ...rest };
};

const comment = (text: string | undefined): string => (text === undefined ? '' : `# ${printedLine(text)}\n`);

/** All output of a run. Each printed line starts with its node, so none can pass for another node's or for a comment. */
export async function* runLog(
  store: OutputStore,
  reader: HistoryReader,
  entry: HistoryDetails,
): AsyncGenerator<string> {
  const { title, run = entry.id, status, startedAtMs, startedBy = 'unknown' } = entry;
  yield comment(
    `${title}, run ${run}, started by ${startedBy} at ${new Date(startedAtMs).toISOString()}: ${status}`,
  );
  const missing = await missingRunOutputNote(store, entry);
  if (missing !== undefined) {
    yield comment(missing);
    return;
  }
  for (const { node } of entry.nodes) {
    const { outputs, note } = await nodeOutput(store, reader, entry, node);
    if (note !== undefined) yield `\n${comment(`${node}: ${note}`)}`;
    for (const output of outputs) {
      const lines = output.text.replaceAll(/.*\n/g, (line) => `${node} | ${line}`);
      yield `\n${comment(outputTitle({ ...output, node }))}${comment(output.note)}${lines}`;
    }
  }
}
