/** Runs a server's orchestrator in its own thread, so that neither its work nor its errors affect the Raft loop. */
import { extname } from 'node:path';
import type { Logger } from 'pino';
import { noBytes } from '../../lib/values/index.ts';
import { superviseOrchestrator } from '../../orchestration/orchestrator/index.ts';
import type { Supervisor } from '../../orchestration/orchestrator/index.ts';
import type { PolicyDocument } from '../../protocol/scopes/index.ts';
import { nodeEnvironment, RemoteGateway } from '../../store/index.ts';
import type { GatewayEvent, RunningMember } from '../../store/index.ts';
import { countingErrors } from './logger.ts';
import type { ThreadLogs } from './log-threads.ts';
import type { OrchestratorMessage, OrchestratorThreadStart } from './orchestrator-thread.ts';
import { addRerunMetrics } from './rerun-metrics.ts';
import { ServerThread } from './server-thread.ts';

export interface OrchestratorThreadsOptions {
  /** The server that runs in this process. */
  readonly member: RunningMember;
  /** The policies in the policy file. */
  readonly policies: PolicyDocument;
  readonly logger: Logger;
  readonly threadLogs: ThreadLogs;
}

/** A small young generation makes V8 collect sooner, which frees the buffers of the order results that pass through the thread. */
const maxYoungGenerationSizeMb = 12;

/** Strips the wire encoding from changes. Only gateways need it, and it would double what is copied to the thread. */
const withoutEncodings = (event: GatewayEvent): GatewayEvent =>
  event.kind === 'push'
    ? { ...event, changes: event.changes.map(({ change }) => ({ change, encoded: noBytes })) }
    : event;

/** The thread runs only while this server is the leader and has work for it. */
export const orchestrateInThreads = ({
  member,
  policies,
  logger,
  threadLogs,
}: OrchestratorThreadsOptions): Supervisor => {
  const countError = member.addCounter(
    'orchestrator_failures_total',
    'Errors in the orchestrator, which executes plans and resolves deadlocks',
  );
  const setRerunSummary = addRerunMetrics(member);
  return superviseOrchestrator<GatewayEvent>({
    attach: (listener) => member.attachGateway(listener),
    policies,
    environment: nodeEnvironment,
    logger: countingErrors(logger, countError),
    start: ({ port, ...options }, onExit) => {
      // The thread increments this counter regularly, so that the supervisor notices if it is blocked.
      const heartbeat = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
      const log = threadLogs.open();
      const workerData: OrchestratorThreadStart = { ...options, log, heartbeat };
      const script = new URL(`./orchestrator-thread${extname(import.meta.url)}`, import.meta.url);
      const worker = new ServerThread(script, {
        workerData,
        transferList: [log.port],
        resourceLimits: { maxYoungGenerationSizeMb },
      });
      // The thread talks to the server as a gateway does. Its other messages are for the metrics.
      const threadLink = new RemoteGateway(worker, port, ([, item]) => {
        const message = item as OrchestratorMessage;
        if (message.kind === 'error') countError();
        else setRerunSummary(message.summary);
      });
      worker.on('error', onExit);
      worker.on('exit', (code) => onExit(new Error(`its thread exited with code ${code}`)));
      return {
        deliver: (events) => threadLink.deliver(events.map(withoutEncodings)),
        heartbeat: () => Atomics.load(heartbeat, 0),
        stop: () => {
          threadLink.close();
          setRerunSummary(undefined);
          void worker.terminate();
        },
      };
    },
  });
};
