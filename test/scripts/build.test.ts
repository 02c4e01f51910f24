import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { rolldown, type OutputOptions, type Plugin } from 'rolldown';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { externalLevelDb, lazyBuiltins, moduleUrls } from '../../scripts/bundle-plugins.mjs';
import { filesIn, unlessUpToDate } from '../../scripts/files.mjs';

let directory: string;
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'futurestore-scripts-'))));
afterEach(() => rmSync(directory, { recursive: true }));

const write = (name: string, text: string): string => {
  const file = join(directory, name);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  return file;
};

describe("the bundler's changes to the code", () => {
  const bundled = async (plugin: Plugin, input: string, options: OutputOptions = {}): Promise<string> => {
    const modules = await rolldown({ input: { 'cli/main': input }, platform: 'node', plugins: [plugin] });
    try {
      return (await modules.generate(options)).output[0].code;
    } finally {
      await modules.close();
    }
  };

  test('built-in modules are looked up instead of imported, or the build fails', async () => {
    const input = write('main.ts', "import { sep as slash } from 'node:path'; export const a = slash;");
    const code = await bundled(lazyBuiltins, input);
    expect(code).toContain('const { sep } = globalThis.process.getBuiltinModule("node:path");');
    expect(code).not.toContain('import ');
    // The banner stands for a bundler that writes its imports differently.
    const otherForm = { format: 'cjs', banner: "// import{sep}from'node:path'" } as const;
    await expect(bundled(lazyBuiltins, input, otherForm)).rejects.toThrow(
      'imports node:path in an unknown form',
    );
  });

  test("LevelDB's addon stays outside, or the build fails", async () => {
    write('classic-level/binding.js', 'module.exports = 1;');
    write('classic-level/native.js', 'module.exports = 1;');
    const known = write('classic-level/index.js', "module.exports = require('./binding');");
    expect(await bundled(externalLevelDb(), known)).toContain('"classic-level/binding.js"');
    const renamed = write('classic-level/index.js', "module.exports = require('./native');");
    await expect(bundled(externalLevelDb(), renamed)).rejects.toThrow('no longer loads ./binding');
  });

  test('a module keeps its own URL, or the build fails', async () => {
    const url = write('a/b/place.ts', 'export const place = import.meta.url;');
    expect(await bundled(moduleUrls(directory), url)).toContain(
      'new URL("../a/b/place.js", import.meta.url)',
    );
    const other = write('a/b/place.ts', 'export const place = import.meta.dirname;');
    await expect(bundled(moduleUrls(directory), other)).rejects.toThrow('use import.meta.url');
  });
});

test('a build step runs again only if an input or output has changed, or its last run failed', async () => {
  const runs = async (make = (): void => void write('out/a.js', 'built')): Promise<boolean> => {
    let hasRun = false;
    const step = {
      stamp: join(directory, 'stamp'),
      inputs: filesIn(join(directory, 'in')),
      outputs: () => filesIn(join(directory, 'out')),
    };
    await unlessUpToDate(step, () => {
      hasRun = true;
      make();
    });
    return hasRun;
  };
  write('in/a.ts', 'one');
  expect([await runs(), await runs()]).toEqual([true, false]);
  for (const change of [
    () => write('in/a.ts', 'two'),
    () => write('in/b.ts', ''),
    () => write('out/a.js', 'edited'),
    () => rmSync(join(directory, 'out'), { recursive: true }),
  ]) {
    change();
    expect([await runs(), await runs()]).toEqual([true, false]);
  }
  write('in/a.ts', 'broken');
  await expect(
    runs(() => {
      throw new Error('does not compile');
    }),
  ).rejects.toThrow('does not compile');
  expect(await runs()).toBe(true);
});

test('a link to the built program, like the one in scripts/bin, causes no second build or notice', async ({
  onTestFinished,
}) => {
  const printed = vi.spyOn(console, 'error').mockReturnValue();
  onTestFinished(() => printed.mockRestore());
  write('in/a.ts', 'one');
  symlinkSync('../out/a.js', join(directory, 'in/program'));
  let builds = 0;
  const build = (): Promise<void> =>
    unlessUpToDate(
      {
        stamp: join(directory, 'stamp'),
        inputs: filesIn(join(directory, 'in')),
        outputs: () => filesIn(join(directory, 'out')),
        notice: 'Building…',
      },
      () => void write('out/a.js', `build ${(builds += 1)}`),
    );
  await build();
  await build();
  expect(builds).toBe(1);
  expect(printed.mock.calls).toEqual([['Building…']]);
});
