/** The state of the PuppetDB service that reruns depend on. Unlike a report of all nodes, this takes at most three small reads. */
import { rerunQuestionKey, rerunServiceKey, rerunSettingsKey } from '../../../protocol/keys/index.ts';
import { readRerunSettings, readServiceHealth } from '../../reruns/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';

/** `unused`: reruns are off, or the site shows no sign of a service or of a question for it. `problem`: why PuppetDB does not answer the service. */
type RerunService =
  | { readonly kind: 'unused' | 'stopped' }
  | {
      readonly kind: 'running';
      readonly problem?: string | undefined;
      /** The evidence that reruns need, and that PuppetDB does not store. */
      readonly lacks: readonly string[];
    };

export const rerunService = async ({
  client,
  timeoutMs,
}: Pick<OperationContext, 'client' | 'timeoutMs'>): Promise<RerunService> => {
  const settings = readRerunSettings((await client.get(rerunSettingsKey, { timeoutMs }))?.value);
  if (!settings.ok)
    throw new OrchestrationError(
      'unreadable',
      `reruns are off, because ${rerunSettingsKey} is invalid: ${settings.problem}`,
    );
  if (settings.value.mode === 'off') return { kind: 'unused' };
  const record = await client.get(rerunServiceKey, { timeoutMs });
  const health = readServiceHealth(record?.value);
  if (health.ok) {
    const { problem, lacks = [] } = health.value;
    const needsReports = settings.value.waitForSuccess.length > 0 || lacks.includes('clientnoop');
    return { kind: 'running', problem, lacks: lacks.filter((what) => what !== 'reports' || needsReports) };
  }
  // It has expired.
  if (record !== undefined) return { kind: 'stopped' };
  const questions = await client.list(rerunQuestionKey('*'), { timeoutMs, limit: 1 });
  return { kind: questions.futures.length > 0 ? 'stopped' : 'unused' };
};
