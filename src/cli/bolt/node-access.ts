/** Does for Bolt what SSH would do, by sending orders: checks that a node is reachable, runs a shell line on it, and downloads files. */
import { randomUUID } from 'node:crypto';
import {
  checkReachable,
  downloadFrom,
  runShell,
  unreachableAfterMs,
} from '../../orchestration/operations/index.ts';
import type { NodeOutcome, OperationContext, Signer } from '../../orchestration/operations/index.ts';
import { boltDescription, boltPlanName } from '../../orchestration/plans/model/index.ts';
import type { Login } from './calls.ts';
import type { NodeAccess } from './session.ts';

/** SSH has no time limit, but every order needs one. */
const limits = { timeoutMs: 24 * 3600 * 1000 };

/** A random id that marks the runs of one Bolt invocation as belonging together. This process serves exactly one invocation. */
const description = boltDescription(randomUUID());

const ignore = (): void => undefined;

const unfinishedError = (node: string, { run, outcome, cause }: NodeOutcome): Error =>
  new Error(
    `the order for ${node} has the outcome ${outcome}${cause === undefined ? '' : `: ${cause}`} (run ${run})`,
  );

export const nodeAccess = (
  context: OperationContext,
  login: Login,
  signer: Signer | undefined,
  pause: (ms: number) => Promise<void>,
): NodeAccess => {
  const orderOptions = {
    ...login,
    name: boltPlanName,
    description,
    parallel: true,
    limits,
    offlineMsMax: unreachableAfterMs,
    ...(signer && { signer }),
  };
  return {
    checkReachable: () => checkReachable(context, login.node, pause),
    run: async (nodeLine, streams) => {
      // The optional `judgeOutput` derives the outcome for the run history from the whole standard output, which is collected for it.
      const { judge: judgeOutput, ...work } = nodeLine;
      const { stdout = ignore, stderr = ignore, ...otherStreams } = streams;
      const stdoutChunks: Uint8Array[] = [];
      const result = await runShell(context, {
        ...orderOptions,
        ...work,
        ...otherStreams,
        stderr,
        stdout: (bytes) => {
          if (judgeOutput !== undefined) stdoutChunks.push(bytes.slice());
          return stdout(bytes);
        },
        judge: (exitCode) => {
          const verdict = judgeOutput?.(Buffer.concat(stdoutChunks));
          // A verdict cannot turn a non-zero exit code into a success. Undefined leaves the outcome to the exit code.
          return exitCode === 0 || verdict?.outcome === 'failed' ? verdict : undefined;
        },
      });
      if (result.exitCode === undefined) throw unfinishedError(login.node, result);
      return result.exitCode;
    },
    download: async (source, directory, signal) => {
      const label = `bolt download ${source}`;
      const result = await downloadFrom(context, { ...orderOptions, label, source, directory, signal });
      if (result.outcome !== 'changed' && result.outcome !== 'unchanged')
        throw unfinishedError(login.node, result);
    },
  };
};
