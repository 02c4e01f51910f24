/** A run as one text file: each node's result, and then its output. */
import { once } from 'node:events';
import { escapeForTerminal } from '../../lib/text/index.ts';
import {
  outputTitle,
  readOutput,
  runStatus,
  type OperationContext,
  type RunAddress,
  type RunStatus,
} from '../../orchestration/operations/index.ts';
import { httpErrorOf } from '../http/problems.ts';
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
  for (const { name, status, reason, targets } of steps) {
    text += `\n${line(`Step ${name}`, status, targets.length === 0 ? reason : undefined)}`;
    for (const target of targets) text += `  ${line(target.node, target.status, target.reason)}`;
  }
  return text;
};

/** Writes the output from the nodes, and then a list of what may be missing. */
const writeOutput = async (
  context: OperationContext,
  address: RunAddress,
  { steps }: RunStatus,
  write: Write,
): Promise<void> => {
  const gaps: string[] = [];
  const completeTitles = new Set<string>();
  let decoder = new TextDecoder();
  try {
    const { outputs, offlineNodes, incompleteNodes, runningNodes } = await readOutput(
      { ...context, timeoutMs, notify: ({ text }) => void gaps.push(text) },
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
    for (const output of outputs) if (output.isComplete) completeTitles.add(outputTitle(output));
    gaps.push(
      ...offlineNodes.map((node) => `${node} did not respond`),
      ...incompleteNodes.map((node) => `${node} no longer has all of its output`),
      ...runningNodes.map((node) => `${node} is still running`),
    );
  } catch (error) {
    const httpError = httpErrorOf(error);
    if (httpError === undefined) throw error;
    gaps.push(`the output could not be read from the nodes: ${httpError.message}`);
  }
  // Where a node did not deliver all of its output, fall back to the tail that is stored in the order's result.
  for (const { name: step, targets } of steps)
    for (const { node, attempt, output } of targets) {
      const title = outputTitle({ node, step, attempt });
      if (output === undefined || completeTitles.has(title)) continue;
      const isCut = Buffer.byteLength(output.text) < output.bytes;
      await write(heading(isCut ? `${title} (only the end)` : title) + indented(output.text));
    }
  if (gaps.length > 0) await write(heading('Output may be missing') + indented(gaps.join('\n')));
};

export const runLog: Endpoint = streamEndpoint(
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
    await write(resultsText(status));
    await writeOutput(person.context, address, status, write);
    response.end('\n');
  },
);
