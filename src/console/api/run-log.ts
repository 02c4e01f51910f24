/** A run as one text file: each node's result, and then its output, from the node, the history or the result. */
import { once } from 'node:events';
import { escapeForTerminal } from '../../lib/text/index.ts';
import {
  outputTitle,
  readOutput,
  runStatus,
  type RunAddress,
  type RunStatus,
} from '../../orchestration/operations/index.ts';
import { withoutIdleIterations } from '../../orchestration/plans/model/index.ts';
import type { History } from '../history/history.ts';
import { httpErrorOf } from '../http/problems.ts';
import type { Person } from '../people/person.ts';
import { streamEndpoint, type Endpoint } from './endpoint.ts';
import { findVisibleRun, runParams } from './runs.ts';

type Write = (text: string) => Promise<void>;

/** A browser is waiting, so offline nodes get less time than usual. */
const timeoutMs = 5000;

/** Joins the non-empty parts, as in "web1: failed: exit code 1". */
const line = (...parts: readonly (string | undefined)[]): string =>
  `${escapeForTerminal(parts.filter(Boolean).join(': '))}\n`;

/** Ends with the indentation for the first line of output. */
const heading = (title: string): string => `\n== ${line(title)}  `;

/** Indents output, so that it cannot pass for a heading. Escapes control characters, but not newlines, tabs or backslashes. */
const indented = (text: string): string =>
  text
    .replaceAll('\r\n', '\n')
    .replaceAll(/[^\n\t\\]+/g, escapeForTerminal)
    .replaceAll('\n', '\n  ');

const resultsText = ({ plan, run, outcome, cause, noop, startedAtMs, steps }: RunStatus): string => {
  let text = line(
    `${noop ? 'Dry run' : 'Run'} ${run} of ${plan}, started at ${new Date(startedAtMs).toISOString()}`,
  );
  text += line(outcome ?? 'not finished', cause);
  for (const { name, status, reason, targets } of withoutIdleIterations(steps)) {
    text += `\n${line(`Step ${name}`, status, targets.length === 0 ? reason : undefined)}`;
    for (const target of targets) text += `  ${line(target.node, target.status, target.reason)}`;
  }
  return text;
};

/** What has been written so far. */
interface Written {
  /** The titles of the outputs that need no other source. */
  readonly titles: Set<string>;
  /** What may be missing, by node. */
  readonly gapByNode: Map<string, string>;
  readonly otherGaps: string[];
}

const writeFromNodes = async (
  { context }: Person,
  address: RunAddress,
  { titles, gapByNode, otherGaps }: Written,
  write: Write,
): Promise<void> => {
  let decoder = new TextDecoder();
  try {
    const { outputs, offlineNodes, incompleteNodes, runningNodes } = await readOutput(
      { ...context, timeoutMs, notify: ({ text }) => void otherGaps.push(text) },
      address,
      {
        onChunk: (chunk) => {
          if (chunk.isFirst) decoder = new TextDecoder();
          return write(
            (chunk.isFirst ? heading(outputTitle(chunk)) : '') +
              indented(decoder.decode(chunk.bytes, { stream: true })),
          );
        },
      },
    );
    for (const output of outputs) if (output.isComplete) titles.add(outputTitle(output));
    for (const node of incompleteNodes) gapByNode.set(node, `${node} no longer has all of its output`);
    for (const node of offlineNodes) gapByNode.set(node, `${node} did not respond`);
    otherGaps.push(...runningNodes.map((node) => `${node} is still running`));
  } catch (error) {
    const httpError = httpErrorOf(error);
    if (httpError === undefined) throw error;
    otherGaps.push(`the output could not be read from the nodes: ${httpError.message}`);
  }
};

/** Adds the outputs that the nodes did not deliver completely. */
const writeFromHistory = async (
  history: History,
  person: Person,
  { plan, run, startedAtMs }: RunStatus,
  { titles, gapByNode }: Written,
  write: Write,
): Promise<void> => {
  const reader = await person.scope();
  const entry = await history.run(reader, plan, run);
  // An entry that ended before the start is of an earlier run with the same id.
  if (entry?.endedAtMs === undefined || entry.endedAtMs < startedAtMs) return;
  for (const { node } of entry.nodes) {
    const { outputs, note } = await history.output(reader, entry, node);
    if (note === undefined) gapByNode.delete(node);
    for (const output of outputs) {
      const title = outputTitle({ ...output, node });
      if (titles.has(title)) continue;
      if (output.note !== undefined) gapByNode.set(node, `${title}: ${output.note}`);
      if (output.note !== undefined && output.text === '') continue;
      titles.add(title);
      await write(heading(`${title} (from the history)`) + indented(output.text));
    }
  }
};

/** The last resort is the tail that is stored in an order's result. */
const writeFromResults = async ({ steps }: RunStatus, { titles }: Written, write: Write): Promise<void> => {
  for (const { name: step, targets } of steps)
    for (const { node, attempt, output } of targets) {
      const title = outputTitle({ node, step, attempt });
      if (output === undefined || titles.has(title)) continue;
      const isCut = Buffer.byteLength(output.text) < output.bytes;
      await write(heading(isCut ? `${title} (only the end)` : title) + indented(output.text));
    }
};

/** The local dashboard has no `history`. */
export const runLog = (history: History | undefined): Endpoint =>
  streamEndpoint(
    {
      name: 'getRunLog',
      method: 'GET',
      path: '/runs/:run/log',
      summary: "Download a run's results and output as text, whose layout can change in any release",
      params: runParams,
      returns: ['text/plain'],
    },
    async ({ person, params, response, signal }) => {
      const address = await findVisibleRun(person, params.run);
      const status = await runStatus(person.context, address);
      response.writeHead(200, {
        'Content-Type': 'text/plain; charset=utf-8',
        'Content-Disposition': `attachment; filename="${address.run}.log"`,
      });
      const write: Write = async (text) => {
        if (!response.write(text)) await once(response, 'drain', { signal });
      };
      const written: Written = { titles: new Set(), gapByNode: new Map(), otherGaps: [] };
      await write(resultsText(status));
      await writeFromNodes(person, address, written, write);
      if (history !== undefined) await writeFromHistory(history, person, status, written, write);
      await writeFromResults(status, written, write);
      const gaps = [...written.otherGaps, ...written.gapByNode.values()];
      if (gaps.length > 0) await write(heading('Output may be missing') + indented(gaps.join('\n')));
      response.end('\n');
    },
  );
