/**
 * The keys of automatic reruns: a node runs Puppet again when the exported resources or PuppetDB queries of its catalog have changed. A
 * question is one such collection or query. docs/internals/reruns.md says who writes each key.
 */

export const rerunKeysPattern = 'reruns/**';
export const rerunSettingsKey = 'reruns/settings';

/** Every write of the orchestrator changes this key conditionally, so a former leader cannot act on an outdated view. */
export const rerunFenceKey = 'reruns/fence';

/** Resolved for as long as the PuppetDB service is running. */
export const rerunServiceKey = 'reruns/puppetdb';

/** The questions that one compilation of a catalog asked, with a digest of each answer. */
export const rerunDraftKey = (node: string, catalog: string): string => `reruns/drafts/${node}/${catalog}`;
/** The inputs of the node's last Puppet run, and its last rerun. */
export const rerunNodeKey = (node: string): string => `reruns/nodes/${node}`;
export const rerunQuestionKey = (id: string): string => `reruns/questions/${id}`;
/** Digests of PuppetDB's current answer to the question with this id. */
export const rerunAnswerKey = (id: string): string => `reruns/answers/${id}`;
/** PuppetDB's nodes. It is among the answers, so that the service needs no further permission. No question has this id. */
export const rerunPuppetDbNodesKey = rerunAnswerKey('nodes');
/** Only PuppetDB services read these two: each node's usual environment, and which service is in the best health. */
export const rerunEnvironmentsKey = rerunAnswerKey('environments');
export const rerunServicesKey = rerunAnswerKey('services');
/** The request to check PuppetDB's queue, and the service's report. They are placed like a question and its answer, for the same reason. */
export const rerunQueueRequestKey = rerunQuestionKey('queue');
export const rerunQueueReportKey = rerunAnswerKey('queue');

/** Pauses the reruns of one node, or without a node, of the whole site. */
export const rerunPauseKey = (node?: string): string =>
  node === undefined ? 'reruns/paused' : `reruns/paused/${node}`;

export type ParsedRerunKey =
  | { readonly kind: 'settings' | 'fence' | 'puppetdb' | 'puppetdb_nodes' | 'site_pause' }
  | { readonly kind: 'queue_request' | 'queue_report' }
  | { readonly kind: 'node' | 'pause'; readonly node: string }
  | { readonly kind: 'question' | 'answer'; readonly id: string }
  | { readonly kind: 'draft'; readonly node: string; readonly catalog: string };

export const parseRerunKey = (key: string): ParsedRerunKey | undefined => {
  if (!key.startsWith('reruns/')) return undefined;
  const [, folder, name, catalog, extraSegment] = key.split('/', 5);
  if (name === undefined) {
    if (folder === 'paused') return { kind: 'site_pause' };
    return folder === 'settings' || folder === 'fence' || folder === 'puppetdb'
      ? { kind: folder }
      : undefined;
  }
  if (catalog !== undefined)
    return folder === 'drafts' && extraSegment === undefined
      ? { kind: 'draft', node: name, catalog }
      : undefined;
  if (folder === 'nodes') return { kind: 'node', node: name };
  if (folder === 'paused') return { kind: 'pause', node: name };
  if (key === rerunQueueRequestKey) return { kind: 'queue_request' };
  if (key === rerunQueueReportKey) return { kind: 'queue_report' };
  if (folder === 'questions') return { kind: 'question', id: name };
  if (key === rerunPuppetDbNodesKey) return { kind: 'puppetdb_nodes' };
  if (key === rerunEnvironmentsKey || key === rerunServicesKey) return undefined;
  return folder === 'answers' ? { kind: 'answer', id: name } : undefined;
};
