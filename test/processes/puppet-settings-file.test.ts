/** The settings files that the module writes are read back unchanged. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, describe, expect, test } from 'vitest';
import { parseYaml } from '../../src/lib/text/index.ts';
import { puppetVersion } from '../support/puppet-agents.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-test-'));
afterAll(() => rmSync(directory, { recursive: true }));

/** Writes each of the settings with the module's function, and with Ruby's own `YAML.dump`. */
const helper = `
Puppet::Functions.create_function(:'probe::write') do
  def write(directory)
    list = %w[a b]
    all = JSON.parse(File.read("#{directory}/in.json", encoding: 'UTF-8')) << { 'one' => list, 'two' => list }
    texts = all.map { |settings| [call_function('futurestore::yaml', settings), YAML.dump(settings)] }
    File.write("#{directory}/out.json", JSON.generate(texts))
  end
end`;

const written = (settings: readonly object[]): readonly (readonly [ours: string, rubys: string])[] => {
  const functions = join(directory, 'modules/probe/lib/puppet/functions/probe');
  mkdirSync(functions, { recursive: true });
  writeFileSync(join(functions, 'write.rb'), helper);
  symlinkSync(resolve('puppet'), join(directory, 'modules/futurestore'));
  writeFileSync(join(directory, 'in.json'), JSON.stringify(settings));
  writeFileSync(join(directory, 'probe.epp'), `<% probe::write('${directory}') %>`);
  const places = ['confdir', 'vardir', 'codedir'].flatMap((name) => [`--${name}`, directory]);
  const args = ['epp', 'render', join(directory, 'probe.epp'), '--modulepath', join(directory, 'modules')];
  execFileSync('puppet', [...args, ...places], { stdio: 'pipe' });
  return JSON.parse(readFileSync(join(directory, 'out.json'), 'utf8')) as [string, string][];
};

const readBack = (text: string): unknown => {
  try {
    return parseYaml(text).data;
  } catch (error) {
    return String(error);
  }
};

const words = `0 1 09 1e3 e E-2 0o17 0x1F . _ + - .inf .NaN ~ Null TRUE on a : " ' \\ ! & * ? | > << --- ... % [ ,`;
const characters = ' \t\n\r\0\x7f\x85\xa0\xadé\u2003\u200b\u200d\u201c\u2028\ufeff\u{e0041}😀क';
const pieces = [...words.split(' '), ...Array.from(characters), '', ': ', ' #', 'long words '.repeat(9)];

describe.skipIf(!puppetVersion)(`futurestore::yaml in Puppet ${puppetVersion}`, () => {
  test('writes what Futurestore reads back, and leaves ordinary files as Ruby writes them', () => {
    const pairs = pieces.flatMap((first) => pieces.map((second) => first + second));
    const texts = new Set(pairs.flatMap((pair) => [pair, `${pair}\nb`, `a\n${pair}`, `a${pair}b`]));
    const ordinary = {
      endpoints: ['wss://fs1.example.com:7421'],
      ca: '-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n',
      more: [
        { id: 1, share: 0.5, large: 1e30, on: true, none: null, mode: 'on', listen: '0.0.0.0:7421' },
        [],
        {},
      ],
      words: ['1s', '1.10', '10.0.0.1', 'e3', 'é', 'long words '.repeat(20)],
    };
    const settings = [ordinary, ...[...texts].map((text) => ({ value: text, list: [text], [text]: 1 }))];
    const files = written(settings);
    const expected = [...settings, { one: ['a', 'b'], two: ['a', 'b'] }];
    const misread = files.filter(([ours], index) => !isDeepStrictEqual(readBack(ours), expected[index]));
    expect(misread.map(([ours]) => ours).slice(0, 20)).toEqual([]);
    expect(files).toHaveLength(expected.length);
    const [ours, rubys = ''] = files[0] ?? [];
    expect(ours).toBe(rubys.replace('---', '# Puppet writes this file.'));
  });
});
