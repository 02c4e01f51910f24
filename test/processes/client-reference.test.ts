/** The client's reference is enough to write an agent: its examples compile and run, and it names all that the shipped types offer. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { blocksOf, examplesOf, matches } from '../support/documented-output.ts';
import { proseOf } from '../support/markdown.ts';
import { command, eventually, freeBasePort } from '../support/process-cluster.ts';

const page = readFileSync('docs/reference/client.md', 'utf8');
const project = mkdtempSync(join(tmpdir(), 'futurestore-reference-'));
// As `npm install` leaves it.
mkdirSync(join(project, 'node_modules', '.bin'), { recursive: true });
symlinkSync(process.cwd(), join(project, 'node_modules', 'futurestore'));
symlinkSync(command, join(project, 'node_modules', '.bin', 'futurestore'));
afterAll(() => rmSync(project, { recursive: true, force: true }));

const shell = (script: string): { readonly status: number | null; readonly stdout: string } => {
  const { status, stdout } = spawnSync('sh', ['-c', `exec 2>&1\n${script}`], {
    cwd: project,
    env: { ...process.env, XDG_CACHE_HOME: project },
    encoding: 'utf8',
    timeout: 120_000,
  });
  return { status, stdout };
};

/** Returns the compiler's complaints. */
const compile = (sources: readonly string[]): string => {
  const files = sources.map((source, index) => {
    writeFileSync(join(project, `${index}.mts`), source);
    return `${index}.mts`;
  });
  const compilerOptions = {
    strict: true,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    noUnusedLocals: true,
    noErrorTruncation: true,
    noEmit: true,
    skipLibCheck: true,
    module: 'NodeNext',
    target: 'ES2023',
    typeRoots: [resolve('node_modules', '@types')],
    types: ['node'],
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
  const { status, stdout } = shell(`'${resolve('node_modules/.bin/tsc')}' -p .`);
  return status === 0 ? stdout : `failed: ${stdout}`;
};

const [inProject = '', inClone = ''] = page.match(/(?<=`)export PATH=[^`]+/g) ?? [];

test.each([
  ['a project', project, inProject],
  ['a clone', process.cwd(), inClone],
])('the line that sets the path in %s finds its command', (_, directory, line) => {
  const { status, stdout } = shell(
    `cd '${directory}'\n${line}\ncommand -v futurestore && futurestore --version`,
  );
  expect([status, stdout.startsWith(directory)]).toEqual([0, true]);
});

describe('the examples', () => {
  const [agent = '', ...others] = blocksOf(page, '(?:ts|js)');
  const tests = others.filter((source) => source.includes('node:test'));
  const fragments = others
    .filter((source) => !tests.includes(source))
    .map(
      (source) => `import { connectWithProfile } from 'futurestore';
        ${/^const client = .*/m.exec(agent)?.[0]}
        ${source}
        await client.close();`,
    );

  beforeAll(async () => {
    const options = ['--servers', '1', '--port', String(await freeBasePort())];
    const dev = spawn(process.execPath, [command, 'dev', ...options], {
      cwd: project,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = once(dev, 'close');
    let printed = '';
    dev.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));
    await eventually('the cluster is ready', async () => dev.exitCode !== null || printed.includes('Ctrl-C'));
    return async () => {
      dev.kill('SIGINT');
      await exited;
    };
  });

  test('compile as strict TypeScript', () => {
    expect(compile([agent, ...fragments, ...tests])).toBe('');
  });

  test('`won` narrows a claim, and programs that do not rely on it still compile', () => {
    const program = `import { connectWithProfile, type Claim } from 'futurestore';
      const claim = await connectWithProfile('p').claim('k');
      export const fence: number = claim.won ? claim.generation : 0;
      // @ts-expect-error A loser has no generation.
      export const unchecked: number = claim.generation;
      export const ofLoser = claim.won ? '' : claim.generation?.toFixed();
      export interface Own extends Claim { readonly key: string }
      export const claims: Claim[] = [claim, { won: true, winner: 'a' }];`;
    expect(compile([program])).toBe('');
  });

  test('the agent publishes, passes a rejection on, and closes at a signal', () => {
    writeFileSync(join(project, 'agent.mjs'), agent);
    const steps = blocksOf(page, 'console').flatMap(examplesOf);
    const { status, stdout } = shell(
      `${inProject}\n${steps.map(({ line }) => line).join('\necho "<next>"\n')}`,
    );
    const printed = stdout.split('<next>\n');
    const shown = steps.map(({ output }) => output);
    expect(printed.map((text, index) => (matches(text, shown[index] ?? '') ? shown[index] : text))).toEqual(
      shown,
    );
    expect(status).toBe(0);
  });

  test('the others print what their comments say, as JavaScript', () => {
    expect(fragments.length).toBeGreaterThan(5);
    for (const source of fragments) {
      writeFileSync(join(project, 'example.mjs'), source);
      const stdout = [...source.matchAll(/\/\/ prints (.*\n)/g)].map(([, line]) => line).join('');
      expect(shell('exec node example.mjs'), source).toEqual({ status: 0, stdout });
    }
  });

  test('the test passes, as JavaScript', () => {
    writeFileSync(join(project, 'agent.test.mjs'), tests.join(''));
    const { status, stdout } = shell('exec node --test --test-reporter=tap agent.test.mjs');
    expect(stdout).toContain('\nok 1 - an agent sees only its own keys');
    expect(status).toBe(0);
  });
});

/** The words in a text's inline code, as a union type. */
const namesIn = (text: string): string =>
  [...new Set((text.match(/`[^`\n]+`/g) ?? []).join(' ').match(/\w+/g))]
    .map((name) => `'${name}'`)
    .join(' | ') || 'never';

const sections = proseOf(page).split(/^#+ /m);
const namesUnder = (heading: string): string =>
  namesIn(sections.find((text) => text.startsWith(`${heading}\n`)) ?? '');

/** A method is described by its rows in a table of methods, and by the text around that table. */
const methodTable = /^\| Method \|.*\n(?:\|.*\n)+/m;
const descriptions = new Map<string, string>();
for (const section of sections)
  for (const row of methodTable.exec(section)?.[0].split('\n') ?? [])
    for (const [, method = ''] of (row.split('|')[1] ?? '').matchAll(/`(\w+)[(`]/g))
      descriptions.set(method, `${descriptions.get(method) ?? section.replace(methodTable, '')}\n${row}`);

/** TypeScript has no run-time list of a type's fields, so the compiler computes what is missing, and prints it in an error. */
const completeness = `
  import type * as api from 'futurestore';
  import type * as testing from 'futurestore/testing';

  // Described once for all methods, or not the library's own.
  type Opaque = api.Future | api.Operation | Error | AbortSignal | Uint8Array | Function | string | number | boolean;
  // The fields of a type, and of all that it contains or yields.
  type Fields<T> = T extends Opaque ? never
    : T extends PromiseLike<infer Result> ? Fields<Result>
    : T extends ReadonlyMap<string, infer Value> | readonly (infer Value)[] ? Fields<Value>
    : T extends api.Subscription ? 'position' | 'isCurrent' | 'return' | keyof api.Position | EventFields<api.SubscriptionEvent>
    : T extends api.Mirror ? 'state' | 'return' | keyof api.MirrorState
    : T extends api.Stream ? (keyof T & string) | keyof api.StreamChunk
    : T extends AsyncIterable<infer Item> ? Fields<Item>
    : string extends keyof T ? never
    : { [Name in keyof T & string]-?: Name | (Name extends 'limits' ? never : Fields<T[Name]>) }[keyof T & string];
  type EventFields<Event> = Event extends api.SubscriptionEvent ? keyof Event | Event['kind'] : never;
  // Matches up to three overloads.
  type Offered<Member> = Member extends { (...a: infer A): infer X; (...b: infer B): infer Y; (...c: infer C): infer Z }
    ? Fields<A[number] | B[number] | C[number] | X | Y | Z> : Fields<Member>;
  type Lacking<Owner extends string, Names, Described> = \`\${Owner}: \${Exclude<Names, Described> & string}\`;

  interface Described { ${[...descriptions].map(([method, text]) => `${method}: ${namesIn(text)}`).join(';\n')} }
  type Method = keyof api.Client & string;
  type OfEveryRequest = (${namesUnder('Requests')}) & ('timeoutMs' | 'signal');
  type ErrorFields = { [Name in keyof typeof api]: (typeof api)[Name] extends { prototype: infer Made extends Error }
    ? unknown extends Made ? never : Exclude<keyof Made, keyof Error> : never }[keyof typeof api];

  declare const missing:
    | Lacking<'export', keyof typeof api, ${namesIn(proseOf(page))}>
    | Lacking<'method', Method, keyof Described>
    | Lacking<'no such method', keyof Described, Method>
    | { [Name in keyof Described & Method]: Lacking<Name, Offered<api.Client[Name]>, Described[Name] | OfEveryRequest> }[keyof Described & Method]
    // The servers keep the author to themselves.
    | Lacking<'Future', Exclude<keyof api.Future, 'author'> | api.FutureState | keyof api.Rejection | keyof api.Sealed, ${namesUnder('Futures')}>
    | Lacking<'connect', keyof api.ConnectOptions | keyof NonNullable<Parameters<typeof api.connectWithProfile>[1]>, ${namesUnder('Connect')}>
    | Lacking<'session', keyof api.LastingSession | keyof api.WriteName, ${namesUnder('Advanced use')}>
    | Lacking<'errors', ErrorFields, ${namesUnder('Errors')}>
    | Lacking<'startCluster', keyof testing.TestClusterOptions | keyof testing.TestCluster, ${namesUnder('Test your program')}>;
  export const nothing: never = missing;
`;

test('the page names every export, method, option and field, each where it belongs', () => {
  expect(compile([completeness])).toBe('');
});
