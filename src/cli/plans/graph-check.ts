/** The part of `plan check` that is about runs: whether the plan always comes to its end, and who publishes what others wait for. */
import {
  heldUpByKeptTurns,
  isShutOut,
  keysOfPlan,
  someOf,
  soundnessOfPlan,
  withValuesThere,
} from '../../orchestration/plans/index.ts';
import type {
  AwaitedKey,
  KeyReport,
  KnownNode,
  Plan,
  PlanSoundness,
} from '../../orchestration/plans/index.ts';
import type { CommandEnvironment, OutputStream, VerbClient } from '../environment.ts';
import { EndedWith, exitCodes } from '../exit-codes.ts';
import { Table, visible } from '../output.ts';
import type { CatalogOptions, KnownCatalogs } from './graph-catalogs.ts';

const timeMsMax = 10_000;
const memoryBytesMax = 256 * 1024 * 1024;

export interface PlanFindings {
  readonly soundness: PlanSoundness;
  /** One for each node of each step that applies any. Only the known ones could be checked for waits. */
  readonly catalogs: { readonly known: number; readonly all: number };
  /** Waits that no catalog tells. */
  readonly unchecked: readonly string[];
  readonly keys: KeyReport;
  /** The steps in which nodes can wait for a turn that a failed node keeps. */
  readonly heldUp: readonly string[];
  /** The steps that begin also when the window of a run has closed. */
  readonly afterWindow: readonly string[];
  /** Without a cluster. */
  readonly notAsked: readonly string[];
}

export interface AskedCluster {
  readonly client: VerbClient;
  readonly nodes: readonly KnownNode[];
  readonly timeoutMs: number;
}

/** Adds the catalogs that a Puppet server has the classes for. Ends the command if one does not compile. */
const addServerCatalogs = async (
  environment: CommandEnvironment,
  plan: Plan,
  all: KnownCatalogs,
  { client, nodes, timeoutMs }: AskedCluster,
): Promise<void> => {
  const { stderr } = environment;
  const { catalogsOfServer, questionsOf } = await import('./server-catalogs.ts');
  const { addCatalog } = await import('./graph-catalogs.ts');
  const questions = questionsOf(plan, nodes, (step, node) => all.get(step)?.has(node) === true);
  if (questions.length === 0) return;
  stderr.write(
    `The Puppet server compiles ${questions.length} ${questions.length === 1 ? 'catalog' : 'catalogs'}.\n`,
  );
  const nowMs = (await client.clock?.({ timeoutMs })) ?? environment.now();
  const { known, problems, unanswered } = await catalogsOfServer(client, questions, { nowMs, timeoutMs });
  for (const problem of problems) stderr.write(`${visible(problem)}\n`);
  if (problems.length > 0) throw new EndedWith(exitCodes.usage);
  for (const [node, reason] of unanswered)
    stderr.write(`futurestore: the catalogs of ${visible(node)} are not known: ${visible(reason)}\n`);
  for (const { step, node, values } of known) addCatalog(all, step, node, values);
};

/** Without `cluster` there is none to ask. */
export const findingsOf = async (
  environment: CommandEnvironment,
  plan: Plan,
  options: CatalogOptions,
  cluster: AskedCluster | undefined,
): Promise<PlanFindings> => {
  const { valuesOfCatalogs } = await import('./graph-catalogs.ts');
  const { EarlierRuns } = await import('./earlier-runs.ts');
  const earlier = cluster && new EarlierRuns(cluster.client, cluster.timeoutMs);
  const all = await valuesOfCatalogs(environment, plan, options);
  if (cluster !== undefined && options.compile !== false)
    await addServerCatalogs(environment, plan, all, cluster);
  const blind = new Set(
    plan.steps.flatMap(({ name, targets }) => targets.filter((node) => all.get(name)?.has(node) !== true)),
  );
  const applied = plan.steps.filter(({ work }) => work.kind === 'apply' || work.kind === 'agent');
  const catalogs = applied.flatMap(({ name, targets }) => targets.map((node) => all.get(name)?.has(node)));
  const used = (await earlier?.usedBy([...blind])) ?? new Map<string, readonly string[]>();
  const named = keysOfPlan(plan, all, { used, there: new Map() }).awaited.map(({ key }) => key);
  const there = (await earlier?.publishersOf(named)) ?? new Map<string, string>();
  const keys = keysOfPlan(plan, all, { used, there });
  const known = withValuesThere(all, new Set(there.keys()));
  const beginning = environment.now();
  const timeUsed = (): number => (environment.now() - beginning) / timeMsMax;
  return {
    keys,
    catalogs: { known: catalogs.filter(Boolean).length, all: catalogs.length },
    unchecked: uncheckedOf(plan, all),
    heldUp: heldUpByKeptTurns(plan),
    afterWindow: plan.steps.filter((step) => !isShutOut(step, 'closing')).map(({ name }) => name),
    notAsked: earlier === undefined ? notAskedOf(plan) : [],
    soundness: soundnessOfPlan(plan, known, { memoryBytes: memoryBytesMax, timeUsed }),
  };
};

const uncheckedOf = ({ steps }: Plan, catalogs: KnownCatalogs): readonly string[] =>
  steps.flatMap(({ name, check }) => [
    ...([...(catalogs.get(name)?.values() ?? [])].some(({ unknown }) => unknown.length > 0)
      ? [`the keys that step ${name} works out only when it runs`]
      : []),
    ...(check?.work.kind === 'apply' ? [`what the check of step ${name} waits for`] : []),
  ]);

/** What only a cluster knows. */
const notAskedOf = ({ steps }: Plan): readonly string[] => {
  const groups = new Set(steps.flatMap(({ targets }) => targets.filter((node) => /[*=]/.test(node))));
  return [
    ...(groups.size === 0 ? [] : [`which nodes are ${[...groups].join(', ')}: each counts as one here`]),
    'whether the nodes are there, and take such orders',
    'which values are there already',
  ];
};

const writeList = (output: OutputStream, heading: string, lines: readonly string[]): void => {
  if (lines.length === 0) return;
  output.write(`\n${heading}\n`);
  for (const line of lines) output.write(`  ${visible(line)}\n`);
};

const checkedText = ({ known, all }: PlanFindings['catalogs']): string => {
  if (all === 0) return '';
  if (known === all)
    return `\nChecked: the order of its steps, and ${all === 1 ? 'its one catalog' : `all ${all} catalogs`}.`;
  const checked = known === 0 ? 'only the order' : `the order of its steps, and ${known} of ${all} catalogs`;
  return `\nChecked: ${checked}. --catalogs or --modulepath gives the ${known === 0 ? '' : 'other '}catalogs.`;
};

const problemsOf = ({ keys, heldUp }: PlanFindings): readonly string[] => [
  ...keys.problems,
  ...heldUp.map(
    (step) =>
      `step ${step} can wait for a turn that a failed node keeps, until that node is repaired or released, or the plan times out`,
  ),
];

const soundText = ({ soundness, catalogs, unchecked, heldUp }: PlanFindings): string => {
  const { isSound, neverRun, trouble, ifFails } = soundness;
  if (trouble !== undefined) return 'The plan can get stuck:';
  if (neverRun.length > 0) return `Never carried out, whatever happens: ${neverRun.join(', ')}`;
  if (isSound === true) {
    const ends = 'the plan comes to its end, however its steps end';
    const unless = [
      ...(catalogs.known < catalogs.all || unchecked.length > 0
        ? ['a node waits for a value that comes too late']
        : []),
      ...(heldUp.length > 0 ? ['a node that has failed keeps its turn'] : []),
    ].join(', or ');
    return `${unless === '' ? `Sound: ${ends}` : `In this order, ${ends}, unless ${unless}`}.${checkedText(catalogs)}`;
  }
  return `Undecided: no way into trouble was found in ${timeMsMax / 1000} s, also not in ${ifFails.length} failures that were tried.`;
};

const writeKeys = (
  output: OutputStream,
  awaited: readonly AwaitedKey[],
  some: (names: readonly string[]) => string,
): void => {
  if (awaited.length === 0) return;
  output.write('\n');
  new Table(output, ['KEY', 'PUBLISHED BY', 'AWAITED BY']).write(
    awaited.map(({ key, publishedBy, awaitedBy }) =>
      [key, some(publishedBy) || '-', some(awaitedBy)].map(visible),
    ),
  );
};

export const writeFindings = async (output: OutputStream, findings: PlanFindings): Promise<void> => {
  const { soundness, catalogs, unchecked, keys, afterWindow, notAsked } = findings;
  const { trouble, ifFails, untried } = soundness;
  output.write(`\n${soundText(findings).split('\n').map(visible).join('\n')}\n`);
  if (trouble !== undefined)
    for (const line of trouble.because.length > 0 ? trouble.because : trouble.way)
      output.write(`  ${visible(line)}\n`);
  const width = Math.max(...ifFails.map(({ step }) => step.length), 0);
  writeList(output, 'If a step fails:', [
    ...ifFails.map(({ step, effect }) => `${step.padEnd(width)}  ${effect}`),
    ...(untried > 0 ? [`${untried} more steps were not tried`] : []),
  ]);
  if (afterWindow.length > 0)
    output.write(
      `\nWhen the window of a run has closed, only these still begin: ${afterWindow.join(', ')}\n`,
    );
  writeKeys(output, keys.awaited, someOf);
  writeList(output, 'To look at:', problemsOf(findings));
  // Without any catalog, everything about values would be unknown.
  if (keys.awaited.length > 0 || keys.problems.length > 0) writeList(output, 'Not known:', keys.unknown);
  // Otherwise the verdict says already that catalogs are missing.
  if (catalogs.known === catalogs.all) writeList(output, 'Not checked:', unchecked);
  writeList(output, 'Not known without a cluster:', notAsked);
};

export const findingsJson = (findings: PlanFindings): Record<string, unknown> => {
  const { soundness, catalogs, keys, afterWindow, notAsked } = findings;
  return {
    sound: soundness.isSound ?? null,
    catalogs,
    trouble: soundness.trouble === undefined ? null : { isShortest: true, ...soundness.trouble },
    neverRun: soundness.neverRun,
    ifFails: soundness.ifFails,
    afterWindow,
    keys: keys.awaited,
    problems: problemsOf(findings),
    unknown: [...keys.unknown, ...findings.unchecked, ...notAsked],
  };
};

/** Ends the command with the exit codes of `net check` if the plan is not sound. */
export const endWith = ({ soundness: { isSound } }: PlanFindings): void => {
  if (isSound === false) throw new EndedWith(exitCodes.troubleFound);
  if (isSound === undefined) throw new EndedWith(exitCodes.undecided);
};
