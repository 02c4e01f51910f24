/**
 * Attributes a changed input to the sources that changed it.
 *
 * All consumers of an input share its causes, and each gets only the newest ones, so the work grows with consumers plus producers rather
 * than with their product.
 */
import { parseNodeKey } from '../../protocol/keys/index.ts';
import { absentDigest, firstLabelOf, labelOf, presentDigest, producerOf, sourcesOf } from './compare.ts';
import { digestAfterReplacing, digestOf } from './digests.ts';
import type { NodeState } from './node-state.ts';
import type { KeySource } from './present-inputs.ts';
import type { Input, Source } from './records.ts';
import type { RerunSite } from './site.ts';

/** One source's last change. */
export interface Cause {
  readonly input: Pick<Input, 'kind' | 'name'>;
  /** Undefined if the change cannot be attributed to one node or key. */
  readonly source: Source | undefined;
  /** The nodes that may have made the change. */
  readonly producers: readonly string[];
  /** Identifies the change: the node whose Puppet runs make it, or else the write. */
  readonly change: number;
  /** Identifies the part of the change that affects this kind of input, such as the exports of one type. */
  readonly part: number;
  /** The source is a pending key, so a new value is on its way. */
  readonly isPending: boolean;
  /** When the source changed. */
  readonly atMs: number;
  /** When the change as a whole was first noticed. */
  readonly sinceMs: number;
  readonly text: string;
}

/** What a node has missed of one input. */
export interface InputChange {
  readonly input: Input;
  /** The newest causes, and older ones from trials and unfinished runs. At least one. */
  readonly causes: readonly Cause[];
  /** How many there are in all. */
  readonly causeCount: number;
  /** Finds a source among all of them. */
  readonly causeOf: (source: string) => Cause | undefined;
  /** All sources that it has missed. */
  readonly sources: () => readonly Source[];
}

const causesMax = 20;

const isKeySource = (source: Source | KeySource): source is KeySource => 'state' in source;

/** A node's relay publishes its certificate. The node's Puppet run has no part in that, and may be waiting for a value to be sealed for it. */
const isCertificate = (source: Source | KeySource): boolean =>
  isKeySource(source) && parseNodeKey(source.name)?.kind === 'certificate';

const hasProducer = (source: Source | KeySource): boolean => source.name !== '' && !isCertificate(source);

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
  if (name === '') return `the result of ${label} changed`;
  if (digest === absentDigest) return `${name} left the result of ${label}`;
  if (previous === absentDigest) return `${name} joined the result of ${label}`;
  return `${name} changed the result of ${label}`;
};

/** Inputs of one kind come from the same code, although each node may have its own filter or query. */
export const kindOfInput = (site: RerunSite, input: Cause['input']): string =>
  firstLabelOf(site, input).replace(/ <<\|.*/s, '');

/** The id under which `streaks` stores the change of a source or, without one, of a whole input. */
export const labelledId = (site: RerunSite, input: Cause['input'], source?: Source): number =>
  digestOf(source === undefined ? firstLabelOf(site, input) : `${firstLabelOf(site, input)} ${source.name}`);

const changeName = (site: RerunSite, input: Cause['input'], source: Source | KeySource): string => {
  if (!isKeySource(source))
    return source.name === '' ? `rows ${kindOfInput(site, input)}` : `node ${source.name}`;
  const isFromPuppetNode =
    source.state !== 'deleted' &&
    !isCertificate(source) &&
    (site.nodes.get(source.producer)?.runs.length ?? 0) > 0;
  return isFromPuppetNode ? `node ${source.producer}` : `write ${source.revision}`;
};

export const causeFrom = (site: RerunSite, input: Cause['input'], source: Source | KeySource): Cause => {
  const change = changeName(site, input, source);
  return {
    input,
    source,
    producers: hasProducer(source) ? [producerOf(source)] : [],
    change: digestOf(change),
    part: digestOf(`${change} ${kindOfInput(site, input)}`),
    isPending: isKeySource(source) && source.state === 'pending',
    atMs: source.atMs,
    sinceMs: source.sinceMs ?? source.atMs,
    text: changeText(source, labelOf(site, input)),
  };
};

/** The sources of one input that have changed, newest first, with indexes to find the ones that a consumer has missed. */
class History {
  readonly sources: readonly (Source | KeySource)[];
  readonly positions = new Map<string, number>();
  /** The positions of trials, and of changes whose run has not succeeded. */
  readonly doubtful: readonly [trials: number[], unproven: number[]] = [[], []];
  /** By the input's digest before them: how many of the newest changes that undoes. */
  readonly countByDigest = new Map<number, number>();
  /** By the input's digest with only this change undone. */
  readonly positionByDigest = new Map<number, number>();
  readonly #causes: (Cause | undefined)[] = [];
  readonly #causeOf: (source: Source | KeySource) => Cause;

  constructor(site: RerunSite, input: Cause['input'], digestNow: number) {
    this.#causeOf = (source) => causeFrom(site, input, source);
    // A source has time 0 if it was already there when the question was first answered.
    this.sources = sourcesOf(site, input)
      .filter(({ atMs }) => atMs > 0)
      .sort((one, other) => other.atMs - one.atMs);
    for (const [position, source] of this.sources.entries()) {
      this.positions.set(source.name, position);
      if (source.trial !== undefined) this.doubtful[0].push(position);
      else if (source.run !== undefined) this.doubtful[1].push(position);
    }
    this.#indexDigests(digestNow, ({ previous }) => previous);
    // A consumer may have missed a key's creation too. Viewers know no previous digests, so the leader must also try what they do.
    if (input.kind === 'pattern') this.#indexDigests(digestNow, () => absentDigest);
  }

  #indexDigests(digestNow: number, undone: (source: Source) => number): void {
    let digest = digestNow;
    for (const [position, source] of this.sources.entries()) {
      digest = digestAfterReplacing(digest, source.digest, undone(source));
      if (!this.countByDigest.has(digest)) this.countByDigest.set(digest, position + 1);
      this.positionByDigest.set(digestAfterReplacing(digestNow, source.digest, undone(source)), position);
    }
  }

  causeAt(position: number): Cause {
    return (this.#causes[position] ??= this.#causeOf(this.sources[position] as Source));
  }

  /** How many sources have changed at or after this time. */
  countSince(atMs: number): number {
    let [low, high] = [0, this.sources.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.sources[middle]?.atMs ?? 0) >= atMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const histories = new WeakMap<object, { readonly version: string; readonly history: History }>();

const historyOf = (site: RerunSite, input: Input): History | undefined => {
  const present = site.inputs.get(input);
  const answer = input.kind === 'question' ? site.answers.get(input.name) : undefined;
  const owner = answer ?? present;
  if (owner === undefined) return undefined;
  const version = `${present?.updates} ${site.questions.get(input.name)?.revision}`;
  const cached = histories.get(owner);
  if (cached?.version === version) return cached.history;
  const history = new History(site, { kind: input.kind, name: input.name }, owner.digest);
  histories.set(owner, { version, history });
  return history;
};

/** A run records a negative digest if it could not read the input. */
export const wasUnreadable = (input: Input): boolean => input.digest < 0;

/** The range of positions that the node has missed: those that explain the difference exactly, or else all since its compilation. */
const missedRange = (
  history: History,
  { input, compiledAtMs }: { readonly input: Input; readonly compiledAtMs: number },
  ownDigests: readonly number[],
): readonly [from: number, to: number] => {
  // The only source of a key is the key itself.
  if (input.kind === 'key') return [0, wasUnreadable(input) ? 0 : history.sources.length];
  if (!wasUnreadable(input))
    for (const ownDigest of ownDigests) {
      const digestThen = digestAfterReplacing(input.digest, absentDigest, ownDigest);
      const position = history.positionByDigest.get(digestThen);
      if (position !== undefined) return [position, position + 1];
      const count = history.countByDigest.get(digestThen);
      if (count !== undefined) return [0, count];
    }
  return [0, history.countSince(compiledAtMs)];
};

const wholeInputText = (input: Input, label: string): string => {
  if (wasUnreadable(input)) return `its last Puppet run got no reliable answer for ${label}`;
  return input.kind === 'key' ? `${label} was deleted` : `the result of ${label} changed`;
};

/** The cause of a change for which no source can be blamed. */
const wholeInputCause = (
  site: RerunSite,
  state: NodeState,
  input: Input,
  history: History | undefined,
): Cause => {
  const newest = wasUnreadable(input) ? [] : (history?.sources.slice(0, causesMax) ?? []);
  const change = digestOf(`input ${kindOfInput(site, input)}`);
  const changedAtMs = history?.sources[0]?.atMs ?? 0;
  return {
    input,
    source: undefined,
    producers: newest.filter(hasProducer).map(producerOf),
    change,
    part: change + 1,
    isPending: false,
    atMs: Math.max(changedAtMs, state.run.atMs),
    sinceMs: changedAtMs,
    text: wholeInputText(input, labelOf(site, input)),
  };
};

/** For an input whose present digest differs from the node's. */
export const inputChangeOf = (site: RerunSite, node: string, state: NodeState, input: Input): InputChange => {
  const history = historyOf(site, input);
  // A node does not collect its own exports.
  const ownDigest =
    input.kind === 'question' ? site.answers.get(input.name)?.digestByNode?.get(node) : undefined;
  const own = ownDigest === undefined ? undefined : history?.positions.get(node);
  const ownDigests = [
    ownDigest ?? absentDigest,
    ...(own === undefined ? [] : [history?.sources[own]?.previous ?? 0]),
  ];
  const [from, to] =
    history === undefined
      ? [0, 0]
      : missedRange(history, { input, compiledAtMs: state.draft.atMs }, ownDigests);
  const isMissed = (position: number | undefined): position is number =>
    position !== undefined && position >= from && position < to && position !== own;
  const causeCount = to - from - (own !== undefined && own >= from && own < to ? 1 : 0);
  if (history === undefined || causeCount === 0) {
    const causes = [wholeInputCause(site, state, input, history)];
    return { input, causes, causeCount: 1, causeOf: () => undefined, sources: () => [] };
  }
  const newestEnd = Math.min(to, from + causesMax);
  const positions = Array.from({ length: newestEnd - from }, (_, at) => from + at);
  if (newestEnd < to)
    for (const doubtful of history.doubtful) {
      const first = doubtful.findIndex((position) => position >= newestEnd);
      if (first >= 0) positions.push(...doubtful.slice(first, first + causesMax));
    }
  const unread = wasUnreadable(input) ? [wholeInputCause(site, state, input, history)] : [];
  return {
    input,
    causes: [...unread, ...positions.filter(isMissed).map((position) => history.causeAt(position))],
    causeCount: causeCount + unread.length,
    causeOf: (source) => {
      const position = history.positions.get(source);
      return isMissed(position) ? history.causeAt(position) : undefined;
    },
    sources: () => history.sources.slice(from, to).filter((_, at) => from + at !== own),
  };
};

/** Identifies a set of differences. A question's answer can return to an earlier digest, so the time of its last change is included. */
export const fingerprintOf = (site: RerunSite, node: string, changed: readonly Input[]): number => {
  const lines = changed.map((input) => {
    const answer = input.kind === 'question' ? site.answers.get(input.name) : undefined;
    // The first source of a question has its newest change.
    const newest = answer?.sources.find(({ name }) => !answer.isCollection || name !== node);
    return `${input.name} ${input.digest} ${presentDigest(site, node, input)} ${answer === undefined ? 0 : newest?.atMs}`;
  });
  return digestOf(lines.sort().join('\n'));
};

const causesNamedMax = 3;
const causeLengthMax = 400;

/** `omitted` counts further causes that are not in the list. */
export const causesText = (causes: readonly Cause[], omitted = 0): string => {
  const texts = [...new Set(causes.map(({ text }) => text.slice(0, causeLengthMax)))];
  const moreCount = Math.max(0, texts.length - causesNamedMax) + omitted;
  return texts.slice(0, causesNamedMax).join(', ') + (moreCount > 0 ? `, and ${moreCount} more` : '');
};
