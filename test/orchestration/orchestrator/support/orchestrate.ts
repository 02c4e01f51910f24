/** Lets an orchestrator work in this process, under the virtual time of its server. */
import {
  startOrchestrator,
  superviseOrchestrator,
  type OrchestratorOptions,
} from '../../../../src/orchestration/orchestrator/index.ts';
import type { PolicyDocument } from '../../../../src/protocol/scopes/index.ts';
import { silentLogger } from '../../../../src/store/server/index.ts';
import type { ServerCluster } from '../../../store/server/support/server-cluster.ts';

/** `policies`: those of the policy file. Errors of the orchestrator are in `cluster.fatal`, with those of the server. */
export const orchestrate = (
  cluster: ServerCluster,
  id: number,
  policies: PolicyDocument,
  logged: string[] = [],
  limits: OrchestratorOptions['limits'] = {},
  onRerunSummary: OrchestratorOptions['onRerunSummary'] = () => undefined,
): ReturnType<typeof superviseOrchestrator> => {
  const environment = cluster.time.environment(
    cluster.clocks.get(id) ?? { wallOffsetMs: 0, stoppedUntilMs: 0 },
  );
  const logger = {
    ...silentLogger,
    warn: (_: object, message: string) => void logged.push(message),
    error: (error: object) => void cluster.fatal.push({ id, error }),
  };
  return superviseOrchestrator({
    attach: (listener) => cluster.server(id).attachGateway(listener),
    policies,
    environment,
    logger,
    start: (options) => startOrchestrator({ ...options, environment, logger, limits, onRerunSummary }),
  });
};
