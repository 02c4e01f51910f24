/** Finds out which consumers still lack something of the producers that a wait names. In doubt, an input counts as theirs. */
import { nodeOfKey } from '../../protocol/keys/index.ts';
import { absentDigest, presentDigest, producerOf, sourcesOf } from './compare.ts';
import { digestAfterReplacing } from './digests.ts';
import type { NodeState } from './node-state.ts';
import type { Input } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/** An answer keeps a producer that has left it only among this many latest changes. */
const changesListedMax = 100;

export class ProducersInputs {
  readonly #site: RerunSite;
  readonly #producers: ReadonlySet<string>;
  /** By kind and name of the input. Many nodes share one. */
  readonly #contributors = new Map<string, readonly string[]>();

  constructor(site: RerunSite, producers: readonly string[]) {
    this.#site = site;
    this.#producers = new Set(producers);
  }

  /** The producers that contribute to the input, or did until recently. An empty name stands for rows that name no node. */
  contributorsTo(input: Input): readonly string[] {
    const id = `${input.kind} ${input.name}`;
    const found = this.#contributors.get(id) ?? this.#findContributors(input);
    this.#contributors.set(id, found);
    return found;
  }

  #findContributors(input: Input): readonly string[] {
    const names = new Set([nodeOfKey(input.name)]);
    let hasAnonymousRows = false;
    for (const source of sourcesOf(this.#site, input)) {
      names.add(producerOf(source)).add(nodeOfKey(source.name));
      hasAnonymousRows ||= source.name === '';
    }
    const named = [...this.#producers].filter((producer) => names.has(producer));
    return hasAnonymousRows ? [...named, ''] : named;
  }

  /** Whether the node's last Puppet run read something of the producers. A node does not collect its own exports. */
  areUsedBy({ name, state }: SiteNode): boolean {
    return state?.inputs.some((input) => this.#involves(name, input)) === true;
  }

  #involves(node: string, input: Input): boolean {
    return this.contributorsTo(input).some((producer) => producer !== node);
  }

  /** Whether an input differs or cannot be compared, and the producers may be the reason. The answers must be recent. */
  areMissingOn({ name, state }: SiteNode): boolean {
    if (state === undefined) return false;
    return state.inputs.some((input) => {
      if (presentDigest(this.#site, name, input) === input.digest) return false;
      if (this.#involves(name, input)) return true;
      const owner = nodeOfKey(input.name);
      if (owner !== undefined && !owner.includes('*')) return false;
      const isUnknown = presentDigest(this.#site, name, input) === undefined;
      return isUnknown || !this.#isExplainedByOthers(name, state, input);
    });
  }

  /** A producer that has left an input may have left no trace, so the difference needs another explanation. */
  #isExplainedByOthers(node: string, { draft }: NodeState, input: Input): boolean {
    const site = this.#site;
    const sources = sourcesOf(site, input);
    if (input.kind === 'key') return sources.some((source) => producerOf(source) !== '');
    const changed = sources.filter(({ atMs }) => atMs >= draft.atMs);
    if (input.kind === 'question') {
      // In a free query, one node can change the rows of another.
      const isCollection = site.answers.get(input.name)?.isCollection === true;
      return isCollection && changed.length > 0 && changed.length < changesListedMax;
    }
    let digestBefore = presentDigest(site, node, input) ?? absentDigest;
    for (const { digest, previous } of changed)
      digestBefore = digestAfterReplacing(digestBefore, digest, previous);
    return digestBefore === input.digest;
  }
}
