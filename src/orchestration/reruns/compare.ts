/** Compares what a node's last Puppet run read with what it would read now. */
import { digestAfterReplacing } from './digests.ts';
import type { NodeState } from './node-state.ts';
import type { KeySource } from './present-inputs.ts';
import type { Input, Source } from './records.ts';
import type { RerunSite } from './site.ts';

/**
 * - `unknown`: there is no reliable present answer.
 * - `unconfirmed`: the answer differs, but is older than the node's catalog, so the node may be the one that is up to date.
 */
export type Comparison = 'same' | 'changed' | 'unconfirmed' | 'unknown';

/** The digest of a source that is not part of the answer. */
export const absentDigest = 0;

/** The label under which the input was first stored. Ids are derived from it, so it never changes. */
export const firstLabelOf = (site: RerunSite, { kind, name }: Pick<Input, 'kind' | 'name'>): string =>
  kind === 'question' ? (site.questions.get(name)?.content?.label ?? 'a PuppetDB query') : name;

export const labelOf = (site: RerunSite, input: Pick<Input, 'kind' | 'name'>): string =>
  (input.kind === 'question' ? site.questions.get(input.name)?.content?.fullLabel : undefined) ??
  firstLabelOf(site, input);

/** The digest that the node would record now. Undefined if there is no reliable answer. */
export const presentDigest = (
  site: RerunSite,
  node: string,
  input: Pick<Input, 'kind' | 'name'>,
): number | undefined => {
  if (input.kind !== 'question') {
    const present = site.inputs.get(input);
    // The digest is incomplete until the input's keys have been listed.
    return present === undefined || site.inputs.awaitingListing.has(present) ? undefined : present.digest;
  }
  const answer = site.answers.get(input.name);
  if (answer === undefined || answer.problem !== undefined) return undefined;
  // A node does not collect its own exported resources, so subtract their digest. Only such answers have `digestByNode`.
  const ownExportsDigest = answer.digestByNode?.get(node) ?? absentDigest;
  return digestAfterReplacing(answer.digest, ownExportsDigest, absentDigest);
};

/** Whether the PuppetDB service may have yet to report a change of the question's answer. */
export const isServiceBehindOn = (site: RerunSite, { name }: Input): boolean =>
  site.puppetDbBehindMs !== undefined && (site.behindOnly?.includes(name) ?? true);

export const compareInput = (site: RerunSite, node: string, state: NodeState, input: Input): Comparison => {
  const digest = presentDigest(site, node, input);
  if (digest === undefined) return 'unknown';
  const puppetDbAnswer = input.kind === 'question' ? site.answers.get(input.name) : undefined;
  if (digest === input.digest) {
    const isServiceLate = site.puppetDbProblem !== undefined || isServiceBehindOn(site, input);
    return puppetDbAnswer !== undefined && isServiceLate ? 'unknown' : 'same';
  }
  const isOlderThanCatalog = puppetDbAnswer !== undefined && puppetDbAnswer.asOfMs <= state.draft.atMs;
  return isOlderThanCatalog ? 'unconfirmed' : 'changed';
};

export const sourcesOf = (
  site: RerunSite,
  input: Pick<Input, 'kind' | 'name'>,
): readonly (Source | KeySource)[] =>
  (input.kind === 'question' ? site.answers.get(input.name)?.sources : site.inputs.get(input)?.keys) ?? [];

/** The node that made the source. A source in PuppetDB is named after its node. */
export const producerOf = (source: Source | KeySource): string =>
  'producer' in source ? source.producer : source.name;
