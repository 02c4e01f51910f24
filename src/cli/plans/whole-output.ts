/** All that nodes have printed in a run, as far as they keep it. */
import { OutputReader } from '../../orchestration/outputs/index.ts';
import { orderKey } from '../../orchestration/plans/index.ts';
import type { OutputPart } from '../../orchestration/plans/index.ts';
import { formatDuration } from '../../protocol/index.ts';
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

/** So the waits for nodes that are away don't add up. */
const askedTogether = 50;

/** The bytes as they are, for files and other programs. Behind a heading if there are several. */
export const writeOutputs = async (
  { stdout, stderr, workingDirectory }: Pick<CommandEnvironment, 'stdout' | 'stderr' | 'workingDirectory'>,
  client: VerbClient,
  address: RunAddress,
  specs: readonly string[],
  timeoutMs: number,
): Promise<void> => {
  const { plan } = await loadedRun(client, address, timeoutMs);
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
  const wanted = plan.steps.flatMap(({ name, targets: all }) =>
    all.filter((node) => chosen.includes(node)).map((node) => ({ step: name, node })),
  );
  const silent = new Set<string>();
  const ask = async (
    { step, node }: Wanted,
    attempt: number,
    from: number,
  ): Promise<OutputPart | undefined> => {
    const part = await reader.part(orderKey(node, address.run, `${step}.${attempt}`), from);
    if (part === undefined) silent.add(node);
    return part;
  };
  let found = 0;
  const write = async (one: Wanted, attempt: number, first: OutputPart | undefined): Promise<void> => {
    if (first === undefined || first.isGone === true) return;
    found += 1;
    const title = `${visible(one.node)}, step ${visible(one.step)}${attempt > 1 ? `, try ${attempt}` : ''}`;
    if (wanted.length > 1) stdout.write(`==> ${title} <==\n`);
    let from = 0;
    for (let part: OutputPart | undefined = first; part !== undefined; part = await ask(one, attempt, from)) {
      if (part.at > from)
        stderr.write(`futurestore: ${title}: the first ${amountOfBytes(part.at - from)} are not kept\n`);
      const bytes = Buffer.from(part.bytes, 'base64');
      stdout.write(bytes);
      if (part.isLast) break;
      from = part.at + bytes.length;
    }
    await write(one, attempt + 1, await ask(one, attempt + 1, 0));
  };
  for (let at = 0; at < wanted.length; at += askedTogether) {
    const some = wanted.slice(at, at + askedTogether).filter(({ node }) => !silent.has(node));
    const firsts = await Promise.all(some.map(async (one) => [one, await ask(one, 1, 0)] as const));
    for (const [one, first] of firsts) await write(one, 1, first);
  }
  if (silent.size > 0)
    throw await failure(
      'TIMED_OUT',
      `the output of ${namesOf(silent)} is missing: nothing came within ${formatDuration(timeoutMs)}, because the relay is away (see futurestore nodes) or the order goes on`,
    );
  if (found === 0)
    throw await failure('NOT_FOUND', `the nodes keep nothing of the run ${address.run}: it was too long ago`);
};
