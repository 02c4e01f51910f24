/**
 * Finds the changes that may have broken a node, from what its failed run has read.
 *
 * That needs answers from after the run, which can come much later. Until then, the other consumers wait. The result is stored, because an
 * answer keeps only the last change of each source.
 */
import { causeFrom, causesText, inputChangeOf, labelledId, type Cause } from './causes.ts';
import { absentDigest, presentDigest, sourcesOf } from './compare.ts';
import type { Breakage, NodeState, Reading, Suspect } from './node-state.ts';
import type { RerunSite } from './site.ts';

export const suspectsMax = 100;
/** Stands for a change that was taken back before anyone could name it. It equals no digest. */
const revertedDigest = -1;

const suspectOf = ({ source, input, change, part }: Cause): Suspect => ({
  source: source === undefined || source.name === '' ? input.name : source.name,
  input: input.name,
  change,
  part,
});

/** The suspect's source as it is now. Undefined if it has left no trace. */
export const presentSourceOf = (site: RerunSite, { input: name = '', source }: Suspect): Cause['source'] => {
  const kind = site.answers.has(name) ? 'question' : name.includes('*') ? 'pattern' : 'key';
  const { keys = [], positions } = site.inputs.get({ kind, name }) ?? {};
  if (positions !== undefined) return keys[positions.get(source) ?? -1];
  return sourcesOf(site, { kind, name }).find((one) => (one.name === '' ? name : one.name) === source);
};

/** Whether the producer has changed the suspect since the node last failed on it. */
export const isReplaced = (site: RerunSite, suspect: Suspect, { atMs, blameAfterMs }: Breakage): boolean => {
  if (blameAfterMs !== undefined) return false;
  const source = presentSourceOf(site, suspect);
  if (suspect.digest === undefined) return (source?.atMs ?? 0) > atMs;
  return (source?.digest ?? absentDigest) !== suspect.digest;
};

/** The inputs whose present state may be older than what the node has read. */
export const unansweredInputs = (site: RerunSite, node: string, breakage: Breakage): readonly Reading[] => {
  const { inputs = [], blameAfterMs } = breakage;
  if (blameAfterMs === undefined) return [];
  return inputs.filter((input) => {
    const present = presentDigest(site, node, input);
    if (site.inputs.get(input) === undefined) return false;
    if (input.kind !== 'question') return present === undefined;
    const isAsRead = input.before !== undefined && present !== undefined && present === input.read;
    return !isAsRead && (site.answers.get(input.name)?.asOfMs ?? 0) < blameAfterMs;
  });
};

/** The breakage with its suspects, or as it is while they cannot be found. It has none if no input had changed after all. */
const withSuspects = (
  site: RerunSite,
  node: string,
  state: NodeState,
  breakage: Breakage | undefined,
): Breakage | undefined => {
  if (breakage?.blameAfterMs === undefined || unansweredInputs(site, node, breakage).length > 0)
    return breakage;
  const stateBefore = { ...state, draft: { ...state.draft, atMs: breakage.sinceMs ?? 0 } };
  const [inputs, causes]: [Reading[], Cause[]] = [[], []];
  const reverted = new Set<string | undefined>();
  for (const { before, ...input } of breakage.inputs ?? []) {
    const present = presentDigest(site, node, input);
    // If it is unknown what the run has read, it may have read all that is there now.
    const read = input.read ?? present ?? before;
    if (read === before) continue;
    if (!inputs.some(({ name }) => name === input.name)) inputs.push({ ...input, read });
    if (before === undefined) continue;
    // The oldest reading of an input comes last, and decides: taking back only a later change leaves the first in place.
    if (present === before) reverted.add(input.name);
    else reverted.delete(input.name);
    causes.push(...inputChangeOf(site, node, stateBefore, { ...input, digest: before }).causes);
  }
  const blamed = causes.slice(0, suspectsMax);
  const all = [...blamed.map(suspectOf), ...(breakage.suspects ?? [])];
  const suspects = [...new Map(all.map((one) => [`${one.part} ${one.input} ${one.source}`, one])).values()]
    .slice(0, suspectsMax)
    .map((suspect) => ({
      ...suspect,
      // The suspects of an earlier failure are then as they were.
      digest: reverted.has(suspect.input)
        ? (suspect.digest ?? revertedDigest)
        : (presentSourceOf(site, suspect)?.digest ?? absentDigest),
    }));
  return {
    ...breakage,
    ...(causes.length > 0 && {
      causes: blamed.map(({ input, source }) => labelledId(site, input, source)),
      reason: causesText(causes),
    }),
    inputs,
    suspects,
    blameAfterMs: undefined,
  };
};

/** Returns the state itself if there is nothing to decide yet. A failure without a suspect is no matter for reruns. */
export const withBlame = (site: RerunSite, node: string, state: NodeState): NodeState => {
  const broken = withSuspects(site, node, state, state.broken);
  const vanished = withSuspects(site, node, state, state.vanished);
  if (broken === state.broken && vanished === state.vanished) return state;
  const isUnfounded = broken !== state.broken && broken?.suspects?.length === 0;
  return { ...state, broken: isUnfounded ? undefined : broken, vanished };
};

const earlierSuspects = new WeakMap<Breakage, readonly Suspect[]>();

/** A stored state can have only `causes`. */
export const suspectsOf = (site: RerunSite, { inputs }: NodeState, broken: Breakage): readonly Suspect[] => {
  const suspects =
    broken.suspects ??
    earlierSuspects.get(broken) ??
    inputs.flatMap((input) =>
      sourcesOf(site, input)
        .filter((source) => broken.causes.includes(labelledId(site, input, source)))
        .map((source) => suspectOf(causeFrom(site, input, source))),
    );
  if (broken.suspects === undefined && suspects.length > 0) earlierSuspects.set(broken, suspects);
  return suspects;
};
