/** The report of `net check`, as text and as JSON. */
import type { Findings, Net, Trouble } from '../../orchestration/nets/index.ts';
import { escapeForTerminal } from '../command/output.ts';

/** A finding is undefined if the analysis could not decide it. */
const yesOrNo = (answer: boolean | undefined): string => {
  if (answer === undefined) return '?';
  return answer ? 'yes' : 'no';
};

/** Longer traces are cut in the middle; --json has all of it. */
const stepsShownMax = 40;

const count = (number: number, what: string): string => `${number} ${what}${number === 1 ? '' : 's'}`;

const troubleText: Readonly<Record<Trouble['kind'], string>> = {
  deadlock: 'The net deadlocks',
  growth: 'The number of tokens can grow without bound',
  'no way to the end': 'The net can no longer reach its final marking',
};

const nameOf = (net: Net, transition: number): string =>
  escapeForTerminal(net.transitions[transition]?.name ?? '');

const traceLines = (net: Net, { kind, trace, isShortest, repeatsFrom }: Trouble): string[] => {
  const heading = `${troubleText[kind]} after ${count(trace.length, 'step')}${isShortest ? ' (shortest trace)' : ''}:`;
  if (trace.length === 0) return [`${troubleText[kind]} from the start.`];
  const lines = trace.map((transition, index) => {
    const again = repeatsFrom === index ? '  (the trace can repeat from here)' : '';
    return `${String(index + 1).padStart(6)}  ${nameOf(net, transition)}${again}`;
  });
  const half = stepsShownMax / 2;
  const omitted = lines.length - stepsShownMax;
  const shown =
    omitted <= 0
      ? lines
      : [...lines.slice(0, half), `        ... ${omitted} more (see --json) ...`, ...lines.slice(-half)];
  return [heading, ...shown];
};

const statesText = ({ states, statesAtLeastLog2 }: Findings): string => {
  if (states !== undefined) return String(states);
  if (!Number.isFinite(statesAtLeastLog2)) return 'infinite';
  return statesAtLeastLog2 > 1 ? `not counted: at least 2^${statesAtLeastLog2}` : 'not counted';
};

const boundedText = ({ isBounded, tokensMax }: Findings): string => {
  if (isBounded !== true || tokensMax === undefined) return yesOrNo(isBounded);
  return `yes, at most ${count(tokensMax, 'token')} in a place`;
};

const soundText = ({ isSound, workflow }: Findings): string =>
  workflow === undefined
    ? 'no: not a workflow net (which has one source place with the only token, and one sink place)'
    : yesOrNo(isSound);

const deadTransitionsText = (net: Net, { deadTransitions }: Findings): string => {
  if (deadTransitions === undefined) return '?';
  const names = deadTransitions.map((transition) => nameOf(net, transition)).join(', ');
  return names === '' ? '-' : names;
};

/** `file`: what the net is called if it has no name. */
export const reportText = (net: Net, findings: Findings, file: string): string => {
  const { hasDeadlock, trouble } = findings;
  const title = escapeForTerminal(net.name === '' ? file : net.name);
  const lines = [
    `${title}: ${count(net.places.length, 'place')}, ${count(net.transitions.length, 'transition')}, ${count(net.arcs.length, 'arc')}`,
    `  bounded      ${boundedText(findings)}`,
    `  deadlock     ${yesOrNo(hasDeadlock)}`,
    `  sound        ${soundText(findings)}`,
    `  never fires  ${deadTransitionsText(net, findings)}`,
    `  states       ${statesText(findings)}`,
  ];
  if (net.isUntimed === true)
    lines.push(
      '',
      'These results ignore timing. In the timed net, immediate transitions fire before timed ones.',
    );
  if (trouble !== undefined) lines.push('', ...traceLines(net, trouble));
  return `${lines.join('\n')}\n`;
};

/** The properties that affect the exit code and could not be decided. */
export const undecidedProperties = ({ isBounded, hasDeadlock, isSound }: Findings): string[] => {
  const undecided: string[] = [];
  if (isBounded === undefined) undecided.push('bounded');
  // An unbounded net fails the check anyway.
  if (hasDeadlock === undefined && isBounded !== false) undecided.push('deadlock');
  if (isSound === undefined) undecided.push('sound');
  return undecided;
};

export const hasFailedCheck = ({ isBounded, hasDeadlock, isSound, workflow }: Findings): boolean =>
  isBounded === false || hasDeadlock === true || (workflow !== undefined && isSound === false);

export const reportJson = (net: Net, findings: Findings): Record<string, unknown> => {
  const { trouble, workflow, deadTransitions } = findings;
  const idOf = (transition: number): string => net.transitions[transition]?.id ?? '';
  return {
    net: net.id,
    name: net.name,
    places: net.places.length,
    transitions: net.transitions.length,
    arcs: net.arcs.length,
    states: findings.states ?? null,
    bounded: findings.isBounded ?? null,
    tokensMax: findings.tokensMax ?? null,
    deadlock: findings.hasDeadlock ?? null,
    trace: trouble?.trace.map(idOf) ?? null,
    traceTo: trouble?.kind ?? null,
    traceIsShortest: trouble?.isShortest ?? null,
    ...(trouble?.repeatsFrom !== undefined && { repeatsFrom: trouble.repeatsFrom }),
    deadTransitions: deadTransitions?.map(idOf) ?? null,
    workflow:
      workflow === undefined
        ? null
        : { source: net.places[workflow.source]?.id, sink: net.places[workflow.sink]?.id },
    sound: findings.isSound ?? null,
    undecided: undecidedProperties(findings),
    ...(net.isUntimed === true && { untimed: true }),
  };
};
