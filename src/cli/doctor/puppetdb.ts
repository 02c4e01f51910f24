/** Checks the PuppetDB service. Its record in the store outlives it by minutes, so its own machine also asks systemd. */
import { execFile } from 'node:child_process';
import { rerunService } from '../../orchestration/operations/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { Connection } from './connections.ts';
import { failed, ok, skipped, unknown, warning, type Finding } from './findings.ts';

const unit = 'futurestore-puppetdb';

const adviceByEvidence: Readonly<Record<string, string>> = {
  reports:
    "PuppetDB has no reports, so reruns cannot tell how a producer's run has ended: add puppetdb to the Puppet server's setting reports",
  clientnoop:
    'PuppetDB lacks the fact clientnoop, so reruns cannot recognize a noop run before its report: store facts in PuppetDB, and keep that one out of its facts-blocklist',
};

export const checkServiceUnit = (timeoutMs: number): Promise<readonly Finding[]> =>
  new Promise((resolve) => {
    // It prints the state with any exit code.
    execFile('systemctl', ['is-active', unit], { timeout: timeoutMs }, (_error, stdout) => {
      const state = stdout.trim();
      if (state === 'active') resolve([ok(`${unit} is running here`)]);
      else if (state === '') resolve([unknown(`systemd did not answer: run systemctl status ${unit}`)]);
      else resolve([failed(`${unit} is set up here, but is ${state}: see systemctl status ${unit}`)]);
    });
  });

/** `notAllowed`: the finding if the connection may not read the keys of reruns. */
export const checkRerunService = async (
  connection: Connection,
  notAllowed: readonly Finding[],
): Promise<readonly Finding[]> => {
  const service = await rerunService(connection).catch((error: unknown) => {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  });
  if (service === undefined) return notAllowed;
  if (service.kind === 'unused') return [skipped('no reruns depend on PuppetDB')];
  if (service.kind !== 'running')
    return [
      failed(
        `the PuppetDB service is not running, so changed exports start no rerun: see systemctl status ${unit} on its node. If the site no longer has PuppetDB, run futurestore delete reruns/puppetdb`,
      ),
    ];
  return [
    service.problem === undefined
      ? ok('the PuppetDB service answers the questions of reruns')
      : failed(`${service.problem}: check PuppetDB, and see journalctl -u ${unit} on the service's node`),
    ...service.lacks.flatMap((what) => adviceByEvidence[what] ?? []).map(warning),
  ];
};
