/** The command group: selections of nodes that have a name. */
import type { Command } from 'commander';
import { deleteOperation, resolveOperation } from '../../client/index.ts';
import {
  groupKey,
  nearestName,
  recordContentType,
  selectGroup,
  selectNodes,
  writeGroup,
} from '../../orchestration/plans/index.ts';
import type { FurtherFacts, KnownNode, SelectedNodes } from '../../orchestration/plans/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import type { ClientOptions } from '../command-options.ts';
import { clientCommand, failure, nodesHelp, timeoutOf, withVerbs, writeJson } from '../command-options.ts';
import type { CommandEnvironment } from '../environment.ts';
import { UsageError } from '../exit-codes.ts';
import { Table, visible } from '../output.ts';
import { readGroups, selectedNodes, withWanted } from './further-facts.ts';
import { knownNodes, namesOf } from './known-nodes.ts';
import { readNodeFile } from './node-files.ts';

interface SetOptions extends ClientOptions {
  readonly allowEmpty?: true;
}

/** Older versions can't read a group without selectors. */
const noNodes = 'not *';

const set = async (
  environment: CommandEnvironment,
  name: string,
  specs: readonly string[],
  options: SetOptions,
): Promise<void> => {
  if (!isSegment(name))
    throw new UsageError('the name of a group has only letters, digits and . _ ~ @ : = -');
  const timeoutMs = await timeoutOf(options);
  const { workingDirectory } = environment;
  await withVerbs(environment, options, async (client) => {
    // The group has what the file says now.
    const given = specs.flatMap((spec) =>
      spec.startsWith('@') ? readNodeFile(spec.slice(1), workingDirectory) : [spec],
    );
    const allowsEmpty = options.allowEmpty === true;
    if (given.length === 0 && !allowsEmpty)
      throw new UsageError('no nodes are named: name at least one, or empty the group with --allow-empty');
    const words = given.length === 0 ? [noNodes] : given;
    const nodes = await knownNodes(client, timeoutMs);
    // With the new words, so that a circle is found.
    const groups = new Map(await readGroups(client, timeoutMs)).set(name, words);
    const asked = selectNodes(words, nodes, { groups });
    if (!asked.ok && asked.wanted.some(({ kind }) => kind === 'file'))
      throw new UsageError(
        'a group has no files: give @FILE as a word of its own, and its lines become part of the group',
      );
    const found = allowsEmpty
      ? await nodesOfGroup({ client, timeoutMs, workingDirectory }, name, nodes, { groups })
      : await selectedNodes(environment, client, words, { nodes, timeoutMs, further: { groups } });
    const value = writeGroup({ nodes: words });
    const written = resolveOperation(groupKey(name), value, {
      contentType: recordContentType,
      supersede: true,
    });
    await client.batch([written], { timeoutMs });
    const names = found.length === 0 ? '' : `: ${namesOf(new Set(found))}`;
    if (options.json === true) await writeJson(environment, { group: name, words, nodes: found });
    else environment.stdout.write(`${visible(name)} has ${countOf(found)}${names}\n`);
  });
};

const countOf = ({ length }: readonly string[]): string => `${length} ${length === 1 ? 'node' : 'nodes'}`;

type Asking = Parameters<typeof withWanted>[0];

/** Fetches what `select` needs, until it has an answer. */
const answered = async (
  asking: Asking,
  known: FurtherFacts,
  select: (further: FurtherFacts) => SelectedNodes,
): Promise<{ readonly selected: SelectedNodes; readonly further: FurtherFacts }> => {
  const selected = select(known);
  return selected.ok || selected.wanted.length === 0
    ? { selected, further: known }
    : answered(asking, await withWanted(asking, known, selected.wanted), select);
};

/** There may be none. Throws a UsageError if the group can't be used. */
const nodesOfGroup = async (
  asking: Asking,
  name: string,
  nodes: readonly KnownNode[],
  known: FurtherFacts,
): Promise<readonly string[]> => {
  const { selected } = await answered(asking, known, (further) => selectGroup(name, nodes, further));
  if (!selected.ok) throw new UsageError(selected.problems.join('; '));
  return selected.nodes;
};

/** The nodes of a group now, and those that each of its words contributes. A word without nodes has the reason. */
const membersOf = async (
  asking: Asking,
  name: string,
  nodes: readonly KnownNode[],
  known: FurtherFacts,
): Promise<{
  readonly all: readonly string[];
  readonly members: readonly { readonly word: string; readonly nodes: readonly string[] | string }[];
}> => {
  const { selected: whole, further } = await answered(asking, known, (facts) =>
    selectGroup(name, nodes, facts),
  );
  const all = new Set(whole.ok ? whole.nodes : []);
  const members = (known.groups?.get(name) ?? []).map((word) => {
    const selected = selectNodes(word, nodes, further);
    if (!selected.ok) return { word, nodes: selected.problems.join('; ') };
    const left = selected.nodes.filter((node) => !whole.ok || all.has(node));
    return { word, nodes: left.length === 0 ? 'all are excluded' : left };
  });
  return { all: [...all], members };
};

const show = async (environment: CommandEnvironment, name: string, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withVerbs(environment, options, async (client) => {
    const groups = await readGroups(client, timeoutMs);
    const words = groups.get(name);
    if (words === undefined) throw await unknown(name, groups);
    const { workingDirectory } = environment;
    const nodes = await knownNodes(client, timeoutMs);
    const { all, members } = await membersOf({ client, timeoutMs, workingDirectory }, name, nodes, {
      groups,
    });
    if (options.json === true) {
      await writeJson(environment, { group: name, words, nodes: all });
      return;
    }
    new Table(environment.stdout, ['WORDS', 'NODES']).write(
      members.map(({ word, nodes }) => [
        visible(word),
        typeof nodes === 'string' ? `none: ${nodes}` : nodes.map((node) => visible(node)).join(', '),
      ]),
    );
  });
};

const unknown = (name: string, groups: ReadonlyMap<string, unknown>): Promise<Error> =>
  failure('NOT_FOUND', `there is no group ${visible(name)}: ${nearestName(name, [...groups.keys()])}`);

const list = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withVerbs(environment, options, async (client) => {
    const groups = [...(await readGroups(client, timeoutMs))];
    if (options.json === true) {
      await writeJson(environment, { groups: groups.map(([group, words]) => ({ group, words })) });
      return;
    }
    new Table(environment.stdout, ['GROUP', 'WORDS']).write(
      groups.map(([group, words]) => [visible(group), namesOf(new Set(words))]),
    );
  });
};

const remove = async (
  environment: CommandEnvironment,
  name: string,
  options: ClientOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withVerbs(environment, options, async (client) => {
    const groups = await readGroups(client, timeoutMs);
    if (!groups.has(name)) throw await unknown(name, groups);
    await client.batch([deleteOperation(groupKey(name))], { timeoutMs });
    if (options.json === true) await writeJson(environment, { group: name, deleted: true });
    else environment.stdout.write(`${visible(name)} is deleted\n`);
  });
};

export const addGroupCommands = (program: Command, environment: CommandEnvironment): void => {
  const group = program.command('group').description('give a name to a selection of nodes');
  clientCommand(group, 'set')
    .description('say which nodes a group has. They are chosen anew whenever somebody writes group=NAME')
    .argument('<name>')
    .argument('[node...]', nodesHelp)
    .option('--allow-empty', 'accept selectors that match no node now, or none at all')
    .action((name: string, specs: string[], options: SetOptions) => set(environment, name, specs, options));
  clientCommand(group, 'show')
    .description('print the words of a group, and the nodes that it has now')
    .argument('<name>')
    .action((name: string, options: ClientOptions) => show(environment, name, options));
  clientCommand(group, 'list')
    .description('print all groups')
    .action((options: ClientOptions) => list(environment, options));
  clientCommand(group, 'delete')
    .description('forget a group. Its nodes stay as they are')
    .argument('<name>')
    .action((name: string, options: ClientOptions) => remove(environment, name, options));
};
