/** The entry point of a thread that runs one periodic job of a server. An error ends the thread, and the server reports it. */
import { parentPort, workerData } from 'node:worker_threads';
import { RemoteServer, toServer } from '../../store/threads/index.ts';
import { exitOnRequest } from './server-thread.ts';
import type { JobThreadStart } from './upkeep/job-threads.ts';
import { InProcessClient } from './upkeep/port-client.ts';

if (parentPort === null) throw new Error('this file runs only in a server thread');
exitOnRequest();
const { job, connection } = workerData as JobThreadStart;
/** A proxy for the server in the main thread, through which the job reads the store. */
const server = new RemoteServer(parentPort);
const client = new InProcessClient(server, connection);
// The first callback gets the store's answers. The second gets any other message, and none is expected.
server.listen(
  (events) => client.deliver(events),
  ([tag]) => {
    throw new Error(`a job got a message with the unknown tag ${String(tag)}`);
  },
);
// A job either saves a backup or takes a survey, which counts problems for the metrics. It then sends the server one message to report that
// it has finished, with its result if it has one.
if (job.kind === 'backup') {
  const { saveBackup } = await import('./upkeep/save-backup.ts');
  await saveBackup(client, job);
  server.send([toServer.custom]);
} else {
  const { survey } = await import('./upkeep/survey.ts');
  const { clusterTimeMs } = await client.ask({ kind: 'clock' }, 'clock');
  server.send([toServer.custom, await survey(client, clusterTimeMs)]);
}
