/** The entry point of a thread that runs one periodic job of a server. An error ends the thread, and the server reports it. */
import { parentPort, workerData } from 'node:worker_threads';
import { RemoteServer, toServer } from '../../store/threads/index.ts';
import type { JobThreadStart } from './upkeep/job-threads.ts';
import { PortClient } from './upkeep/port-client.ts';

if (parentPort === null) throw new Error('this file runs only in a server thread');
const { job, connection } = workerData as JobThreadStart;
const server = new RemoteServer(parentPort);
const client = new PortClient(server, connection);
server.listen(
  (events) => client.deliver(events),
  ([tag]) => {
    throw new Error(`a job got a message with the unknown tag ${String(tag)}`);
  },
);
if (job.kind === 'backup') {
  const { saveBackup } = await import('./upkeep/save-backup.ts');
  await saveBackup(client, job);
  server.send([toServer.own]);
} else {
  const { survey } = await import('./upkeep/survey.ts');
  const { clusterTimeMs } = await client.ask({ kind: 'clock' }, 'clock');
  server.send([toServer.own, await survey(client, clusterTimeMs)]);
}
