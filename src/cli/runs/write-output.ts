/** The `output` command: the bytes that the nodes printed, or JSON. */
import { printableJson, escapeForTerminal } from '../../lib/text/index.ts';
import { nodeNamesText, outputTitle, readOutput } from '../../orchestration/operations/index.ts';
import type {
  OperationContext,
  OutputChunk,
  OutputRequest,
  RunAddress,
} from '../../orchestration/operations/index.ts';
import { formatDuration, FuturestoreError } from '../../protocol/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';

export const writeOutput = async (
  { stdout, stderr }: CommandEnvironment,
  context: OperationContext,
  { plan, run }: RunAddress,
  { isJson, ...request }: OutputRequest & { readonly isJson: boolean },
): Promise<void> => {
  const onChunk = (chunk: OutputChunk): void => {
    // As with `tail`, each output gets a heading if there are several.
    if (chunk.isFirst && chunk.hasSiblings)
      stdout.write(`==> ${escapeForTerminal(outputTitle(chunk))} <==\n`);
    stdout.write(chunk.bytes);
  };
  const { outputs, offlineNodes, runningNodes, isFinished } = await readOutput(
    context,
    { plan, run },
    isJson ? request : { ...request, onChunk },
  );
  if (isJson) stdout.write(`${printableJson({ plan, run, outputs })}\n`);

  // Report why the output is incomplete or missing.
  if (runningNodes.length > 0) {
    const note = `the order is still running on ${nodeNamesText(new Set(runningNodes))}: this is the output so far, and --follow waits for the rest`;
    // With --timeout, an order that is still running is an error. Offline nodes take precedence, and are reported below.
    if (request.whenQuiet === 'time_out' && offlineNodes.length === 0)
      throw new FuturestoreError('TIMED_OUT', note);
    stderr.write(`futurestore: ${note}\n`);
  } else if (!isFinished && outputs.length > 0)
    stderr.write(
      'futurestore: the run has not finished: this is the output so far, and --follow waits for the rest\n',
    );
  if (offlineNodes.length > 0)
    throw new FuturestoreError(
      'TIMED_OUT',
      `the output of ${nodeNamesText(new Set(offlineNodes))} is missing: no response within ${formatDuration(context.timeoutMs)}, because the relay is offline (see futurestore nodes)`,
    );
  if (outputs.length === 0 && runningNodes.length === 0) {
    const why = isFinished ? 'the output has expired' : 'no node has started yet';
    throw new FuturestoreError('NOT_FOUND', `no output is available for run ${run}: ${why}`);
  }
};
