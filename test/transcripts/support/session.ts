/** Runs the commands of one case: the real command in this process, with a directory of its own and a cluster in memory. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse, stringify } from 'yaml';
import { nodeRecordKey } from '../../../src/protocol/keys/index.ts';
import { writeNodeRecord } from '../../../src/orchestration/plans/records/index.ts';
import type { NodeRecord, OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { nodeRecordOf, catalogKey, FakeCluster } from '../../cli/runs/support.ts';
import { runCommand, temporaryDirectory } from '../../cli/support/command.ts';
import { outputLines, wordsOf, type Step } from './format.ts';

const usageError = 2;

export class Session {
  readonly #directory = temporaryDirectory();
  readonly #answers = new Map<string, OrderResult | undefined>();
  readonly #cluster = new FakeCluster({}, (node) =>
    this.#answers.has(node) ? this.#answers.get(node) : { outcome: 'changed', runs: [] },
  );

  constructor() {
    this.#write('profile.yaml', '');
  }

  /** Returns the step with the actual output. Throws if the exit code is not the expected one. */
  async run(step: Step): Promise<Step> {
    const [name, ...args] = wordsOf(step.command);
    const input = step.input.map((line) => `${line}\n`).join('');
    if (name === 'futurestore') return { ...step, output: await this.#futurestore(step, args, input) };
    const [file = '', option, original = ''] = args;
    if (name === 'write' && args.length === 1) this.#write(file, input);
    else if (name === 'write' && option === '--like') this.#writeLike(file, original, input);
    else if (name === 'node') for (const node of args) this.#addNode(node, input);
    else if (name === 'answer') for (const node of args) this.#setAnswer(node, input);
    else throw new Error(`line ${step.line}: the commands are futurestore, write, node and answer`);
    return { ...step, output: [], code: 0 };
  }

  close(): void {
    this.#directory.remove();
  }

  async #futurestore(step: Step, args: readonly string[], input: string): Promise<readonly string[]> {
    const { path } = this.#directory;
    const before = new Map(this.#cluster.futures);
    const { code, stdout, stderr } = await runCommand(args, {
      client: this.#cluster.client,
      input: [Buffer.from(input)],
      workingDirectory: path,
      variables: { FUTURESTORE_PROFILE: join(path, 'profile.yaml'), TZ: 'UTC' },
    });
    const stable = (text: string): string =>
      text.replaceAll(`${path}/`, '').replaceAll(/(?<=\b\d{8}-\d{4}-)\w{6}\b/g, 'xxxxxx');
    const output = outputLines(stable(stdout), stable(stderr));
    const fail = (problem: string): never => {
      throw new Error([`line ${step.line}: ${problem}`, `$ ${step.command}`, ...output].join('\n'));
    };
    if (code !== step.code) fail(`the exit code is ${code}, not ${step.code}`);
    const after = this.#cluster.futures;
    const isUnchanged =
      after.size === before.size && [...after].every(([key, one]) => before.get(key) === one);
    if (code === usageError && !isUnchanged) fail('a refused command has changed the store');
    return output;
  }

  #write(file: string, text: string): void {
    const path = join(this.#directory.path, file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }

  #writeLike(file: string, original: string, changes: string): void {
    const settings = parse(readFileSync(join(this.#directory.path, original), 'utf8')) as object;
    this.#write(file, stringify({ ...settings, ...(parse(changes) as object) }));
  }

  #addNode(node: string, fields: string): void {
    const nodeRecord = nodeRecordOf({ catalogKey, ...(parse(fields) as Partial<NodeRecord> | null) });
    this.#cluster.resolve(nodeRecordKey(node), writeNodeRecord(nodeRecord));
  }

  #setAnswer(node: string, fields: string): void {
    const result = parse(fields) as Omit<OrderResult, 'runs'> | null;
    this.#answers.set(node, result === null ? undefined : { runs: [], ...result });
  }
}
