/**
 * Finds out whether a node must run Puppet again, and why: compares what its last run read with what it would read now.
 *
 * - An input is something that the run read: a key, a key pattern, or a question (exported resources or a PuppetDB query).
 * - Its answer is made of sources. A source is one key, or one node's rows in PuppetDB.
 * - Answers are compared by digest. An answer's digest is the sum of its sources' digests. Each source remembers its `previous` digest.
 * - A consumer is a node that has the input.
 *
 * `site` is an in-memory copy of the present answers. `state` describes the node's last Puppet run.
 */
import { digestOf, digestAfterReplacing } from './digests.ts';
import type { KeySource } from './present-inputs.ts';
import type { Input, NodeState, Source } from './records.ts';
import type { RerunSite } from './site.ts';

/**
 * - `unknown`: there is no reliable present answer.
 * - `unconfirmed`: the answer differs, but is older than the node's catalog, so the node may be the one that is up to date.
 * - `crowded`: it differs, but has too many consumers to rerun them all.
 */
export type Comparison = 'same' | 'changed' | 'crowded' | 'unconfirmed' | 'unknown';

export interface Cause {
  /** Identifies the pair of input and source. It stays the same when the source changes again. */
  readonly id: number;
  readonly input: Input;
  /** Identifies the input, whichever source has changed it. */
  readonly inputId: number;
  /** Undefined if the change cannot be attributed to one node or key. */
  readonly source: Source | undefined;
  /** The nodes that may have made the change. */
  readonly producers: readonly string[];
  /** The source is a pending key, so a new value is on its way. */
  readonly isPending: boolean;
  readonly atMs: number;
  readonly text: string;
}

/** The digest of a source that is not part of the answer. */
const absentDigest = 0;

const isKeySource = (source: Source | KeySource): source is KeySource => 'state' in source;

/** When the catalog of the node's last Puppet run was compiled. */
const compiledAtMs = ({ draft }: NodeState): number => draft.atMs;

export const labelOf = (site: RerunSite, { kind, name }: Input): string =>
  kind === 'question' ? (site.questions.get(name)?.content?.label ?? 'a PuppetDB query') : name;

/** The digest that the node would record now. Undefined if there is no reliable answer. */
export const presentDigest = (site: RerunSite, node: string, input: Input): number | undefined => {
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

export const compareInput = (site: RerunSite, node: string, state: NodeState, input: Input): Comparison => {
  const digest = presentDigest(site, node, input);
  if (digest === undefined) return 'unknown';
  const puppetDbAnswer = input.kind === 'question' ? site.answers.get(input.name) : undefined;
  if (digest === input.digest) {
    const mayBeOutdated = puppetDbAnswer !== undefined && site.puppetDbProblem !== undefined;
    return mayBeOutdated ? 'unknown' : 'same';
  }
  const consumerCount = site.inputs.get(input)?.consumers ?? 0;
  if (consumerCount > site.settings.consumersMax) return 'crowded';
  const isOlderThanCatalog = puppetDbAnswer !== undefined && puppetDbAnswer.asOfMs <= compiledAtMs(state);
  return isOlderThanCatalog ? 'unconfirmed' : 'changed';
};

/** The sources of the input's answer, without the node's own exported resources. */
export const sourcesOf = (site: RerunSite, node: string, input: Input): readonly (Source | KeySource)[] => {
  if (input.kind !== 'question') return site.inputs.get(input)?.keys ?? [];
  const { sources = [], digestByNode } = site.answers.get(input.name) ?? {};
  const hasOwnExports = digestByNode?.has(node) === true;
  return hasOwnExports ? sources.filter(({ name }) => name !== node) : sources;
};

/** The node that made the source. A source in PuppetDB is named after its node. */
export const producerOf = (source: Source | KeySource): string =>
  'producer' in source ? source.producer : source.name;

const keyChanges = {
  pending: 'is being replaced',
  rejected: 'was rejected',
  expired: 'expired',
  deleted: 'was deleted',
};

const changeText = (source: Source | KeySource, label: string): string => {
  const { name, digest, previous, text } = source;
  if (isKeySource(source))
    return source.state === 'resolved'
      ? `${source.producer} published ${name}`
      : `${name} ${keyChanges[source.state]}`;
  if (text !== undefined) return text;
  if (digest === absentDigest) return `${name} left the result of ${label}`;
  if (previous === absentDigest) return `${name} joined the result of ${label}`;
  return `${name} changed the result of ${label}`;
};

const causeIdCache = new WeakMap<Source, number>();

/** The ID is derived from the input's label, because a query that contains the time gets a new name in each compilation. */
const causeIdOf = (label: string, source: Source): number => {
  const id = causeIdCache.get(source) ?? digestOf(`${label} ${source.name}`);
  causeIdCache.set(source, id);
  return id;
};

/** A run records a negative digest if it could not read the input. */
const wasUnreadable = (input: Input): boolean => input.digest < 0;

/** The sources to which a change of the input can be attributed. */
const candidateSources = (
  sources: readonly (Source | KeySource)[],
  input: Input,
): readonly (Source | KeySource)[] => {
  if (wasUnreadable(input)) return [];
  // PuppetDB rows that name no node form a source with an empty name.
  return sources.filter(({ name }) => name !== '');
};

/** The one source whose last change explains the whole difference, or else all that have changed since the node's catalog was compiled. */
const sourcesToBlame = (
  site: RerunSite,
  node: string,
  state: NodeState,
  input: Input,
): readonly (Source | KeySource)[] => {
  const candidates = candidateSources(sourcesOf(site, node, input), input);
  // The only source of a key is the key itself.
  if (input.kind === 'key') return candidates.slice(0, 1);
  const digestNow = presentDigest(site, node, input) ?? absentDigest;
  for (const source of candidates) {
    const digestWithChangeUndone = digestAfterReplacing(digestNow, source.digest, source.previous);
    if (digestWithChangeUndone === input.digest) return [source];
  }
  return candidates.filter(({ atMs }) => atMs >= compiledAtMs(state));
};

const wholeInputText = (input: Input, label: string): string => {
  if (wasUnreadable(input)) return `its last Puppet run got no reliable answer for ${label}`;
  return input.kind === 'key' ? `${label} was deleted` : `the result of ${label} changed`;
};

/** The cause of a change for which no source can be blamed. */
const wholeInputCause = (site: RerunSite, node: string, state: NodeState, input: Input): Cause => {
  const label = labelOf(site, input);
  const inputId = digestOf(label);
  const sources = sourcesOf(site, node, input);
  return {
    id: inputId,
    input,
    inputId,
    source: undefined,
    producers: candidateSources(sources, input).map(producerOf),
    isPending: false,
    atMs: sources.reduce((latest, { atMs }) => Math.max(latest, atMs), state.run.atMs),
    text: wholeInputText(input, label),
  };
};

/** Attributes a changed input to the sources that changed it. Returns at least one cause. */
export const causesOf = (site: RerunSite, node: string, state: NodeState, input: Input): readonly Cause[] => {
  const sources = sourcesToBlame(site, node, state, input);
  if (sources.length === 0) return [wholeInputCause(site, node, state, input)];
  const label = labelOf(site, input);
  const inputId = digestOf(label);
  return sources.map((source) => ({
    id: causeIdOf(label, source),
    input,
    inputId,
    source,
    producers: [producerOf(source)],
    isPending: isKeySource(source) && source.state === 'pending',
    // A source has time 0 if it was already there when the question was first answered, so that the time of its change is unknown.
    atMs: source.atMs === 0 ? state.run.atMs : source.atMs,
    text: changeText(source, label),
  }));
};

/** Identifies a set of differences. A question's answer can return to an earlier digest, so the time of its last change is included. */
export const fingerprintOf = (site: RerunSite, node: string, changed: readonly Input[]): number => {
  const lines = changed.map((input) => {
    // The first source of a question has its newest change.
    const changedAtMs = input.kind === 'question' ? sourcesOf(site, node, input)[0]?.atMs : 0;
    return `${input.name} ${input.digest} ${presentDigest(site, node, input)} ${changedAtMs}`;
  });
  return digestOf(lines.sort().join('\n'));
};

const causesNamedMax = 3;
const causeLengthMax = 400;

export const causesText = (causes: readonly Cause[]): string => {
  const texts = [...new Set(causes.map(({ text }) => text.slice(0, causeLengthMax)))];
  const more = texts.length > causesNamedMax ? `, and ${texts.length - causesNamedMax} more` : '';
  return texts.slice(0, causesNamedMax).join(', ') + more;
};
