/** All that nodes have printed in a run, as far as they keep it. */
import { OutputReader } from '../../orchestration/outputs/index.ts';
import { isOutcome, orderKey } from '../../orchestration/plans/index.ts';
import type { OutputPart, PlanView } from '../../orchestration/plans/index.ts';
import { formatDuration, printableJson } from '../../protocol/index.ts';
import { failure } from '../command-options.ts';
import type { CommandEnvironment, VerbClient } from '../environment.ts';
import { amountOfBytes, visible } from '../output.ts';
import type { RunAddress } from './followed-run.ts';
import { loadedRun } from './follow-command.ts';
import { selectedNodes } from './further-facts.ts';
import { knownNodes, namesOf } from './known-nodes.ts';

interface Wanted {
  readonly step: string;
  readonly node: string;
}

interface OutputOptions {
  readonly timeoutMs: number;
  readonly isJson: boolean;
  /** For a running order that prints nothing more: return at once, fail after `timeoutMs`, or wait for its end. */
  readonly whenQuiet: 'return' | 'time_out' | 'follow';
}

/** A relay doesn't answer while a running order prints nothing new. */
const runningAnswerMs = 3_000;

/** So the waits for nodes that are away don't add up. */
const askedTogether = 50;

/** The bytes as they are, for files and other programs. Behind a heading if there are several. */
export const writeOutputs = async (
  { stdout, stderr, workingDirectory }: Pick<CommandEnvironment, 'stdout' | 'stderr' | 'workingDirectory'>,
  client: VerbClient,
  address: RunAddress,
  specs: readonly string[],
  { timeoutMs, isJson, whenQuiet }: OutputOptions,
): Promise<void> => {
  const { plan, view } = await loadedRun(client, address, timeoutMs);
  const targets = [...new Set(plan.steps.flatMap((step) => step.targets))];
  const cards = new Map((await knownNodes(client, timeoutMs)).map((node) => [node.name, node]));
  let chosen: readonly string[] = targets;
  if (specs.length > 0) {
    const nodes = targets.map((name) => cards.get(name) ?? { name });
    chosen = await selectedNodes({ stderr, workingDirectory }, client, specs, { nodes, timeoutMs });
  }
  const plain = new Set(chosen.filter((node) => cards.get(node)?.card?.ownSchedule !== undefined));
  if (plain.size > 0) {
    const why = `no relay keeps the output of ${namesOf(plain)}: PuppetDB has the reports`;
    if (plain.size === chosen.length) throw await failure('NOT_FOUND', why);
    stderr.write(`futurestore: ${why}\n`);
    chosen = chosen.filter((node) => !plain.has(node));
  }
  const reader = new OutputReader(client, timeoutMs);
  const impatient = new OutputReader(client, Math.min(timeoutMs, runningAnswerMs));
  let running = runningIn(view);
  const wanted = plan.steps.flatMap(({ name, targets: all }) =>
    all.filter((node) => chosen.includes(node)).map((node) => ({ step: name, node })),
  );
  const silent = new Set<string>();
  const unfinished = new Set<string>();
  const ask = async (one: Wanted, attempt: number, from: number): Promise<OutputPart | undefined> => {
    const { step, node } = one;
    const isRunning = attempt >= (running.get(`${step} ${node}`) ?? Infinity);
    const asked = isRunning && whenQuiet === 'return' ? impatient : reader;
    const part = await asked.part(orderKey(node, address.run, `${step}.${attempt}`), from);
    if (part !== undefined) return part;
    if (isRunning && whenQuiet === 'follow') {
      running = runningIn((await loadedRun(client, address, timeoutMs)).view);
      return ask(one, attempt, from);
    }
    (isRunning ? unfinished : silent).add(node);
    return undefined;
  };
  const outputs: (Wanted & { attempt: number; text: string; omittedBytes: number; isComplete: boolean })[] =
    [];
  const write = async (one: Wanted, attempt: number, first: OutputPart | undefined): Promise<void> => {
    if (first === undefined || first.isGone === true) return;
    const output = { ...one, attempt, text: '', omittedBytes: 0, isComplete: false };
    outputs.push(output);
    const title = `${visible(one.node)}, step ${visible(one.step)}${attempt > 1 ? `, try ${attempt}` : ''}`;
    if (wanted.length > 1 && !isJson) stdout.write(`==> ${title} <==\n`);
    const decoder = new TextDecoder();
    let from = 0;
    for (let part: OutputPart | undefined = first; part !== undefined; part = await ask(one, attempt, from)) {
      if (part.at > from)
        stderr.write(`futurestore: ${title}: the first ${amountOfBytes(part.at - from)} are not kept\n`);
      output.omittedBytes += Math.max(0, part.at - from);
      output.isComplete = part.isLast;
      const bytes = Buffer.from(part.bytes, 'base64');
      if (isJson) output.text += decoder.decode(bytes, { stream: !part.isLast });
      else stdout.write(bytes);
      if (part.isLast) break;
      from = part.at + bytes.length;
    }
    if (output.isComplete) await write(one, attempt + 1, await ask(one, attempt + 1, 0));
  };
  for (let at = 0; at < wanted.length; at += askedTogether) {
    const some = wanted.slice(at, at + askedTogether).filter(({ node }) => !silent.has(node));
    const firsts = await Promise.all(some.map(async (one) => [one, await ask(one, 1, 0)] as const));
    for (const [one, first] of firsts) await write(one, 1, first);
  }
  if (isJson) stdout.write(`${printableJson({ plan: address.plan, run: address.run, outputs })}\n`);
  if (unfinished.size > 0) {
    const note = `the order is still running on ${namesOf(unfinished)}: this is the output so far, and --follow waits for the rest`;
    if (whenQuiet === 'time_out' && silent.size === 0) throw await failure('TIMED_OUT', note);
    stderr.write(`futurestore: ${note}\n`);
  }
  if (silent.size > 0)
    throw await failure(
      'TIMED_OUT',
      `the output of ${namesOf(silent)} is missing: nothing came within ${formatDuration(timeoutMs)}, because the relay is offline (see futurestore nodes)`,
    );
  if (outputs.length > 0 || unfinished.size > 0) return;
  const why = view.result === undefined ? 'none of them has started yet' : 'it was too long ago';
  throw await failure('NOT_FOUND', `the nodes keep nothing of the run ${address.run}: ${why}`);
};

/** By step and node: the attempt that is running or about to start. */
const runningIn = ({ steps }: PlanView): ReadonlyMap<string, number> =>
  new Map(
    steps.flatMap(({ name, targets }) =>
      targets
        .filter(({ status }) => !isOutcome(status) && status !== 'waiting')
        .map(({ node, attempt }) => [`${name} ${node}`, attempt] as const),
    ),
  );
