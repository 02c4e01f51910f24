/** Uploads as `futurestore file upload` does, in a process that is already connected. Answers with the seconds until the run's result. */
import process from 'node:process';
import { connectWithProfile } from '../../src/client/index.ts';
import {
  attachTransfer,
  namedTargets,
  planTexts,
  runStatus,
  startWork,
} from '../../src/orchestration/operations/index.ts';

export interface Upload {
  readonly source: string;
  readonly destination: string;
  readonly nodes: readonly string[];
}

const [, , profile = ''] = process.argv;
const client = connectWithProfile(profile);
const context = { client, timeoutMs: 60_000, source: planTexts({}), now: Date.now, notify: () => undefined };

const upload = async ({ source, destination, nodes }: Upload): Promise<void> => {
  const startMs = performance.now();
  const attached = await attachTransfer(
    context,
    { kind: 'file', action: 'upload', source, destination },
    '/',
  );
  const started = await startWork(context, await namedTargets(context, nodes), {
    name: 'upload',
    ...attached,
  });
  await started.served?.done;
  const seconds = (performance.now() - startMs) / 1000;
  const { steps, cause } = await runStatus(context, started);
  if (steps[0]?.targets.every(({ status }) => status === 'changed') !== true)
    throw new Error(`not every node has received the file: ${cause}`);
  process.send?.(seconds);
};

process.on('message', (asked: Upload) => void upload(asked));
process.once('disconnect', () => process.exit(0));
