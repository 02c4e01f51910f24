import { describe, expect, test } from 'vitest';
import {
  readTask,
  taskNamesInFiles,
  taskValues,
  valueOfText,
  type TaskFacts,
} from '../../../src/orchestration/plans/records/index.ts';

const task = (metadata: object | undefined, files: readonly string[] = ['init.sh']): TaskFacts | string => {
  const text = metadata === undefined ? undefined : JSON.stringify(metadata);
  const read = readTask('package', { files, metadata: text });
  return read.ok ? read.value : read.problem;
};

test('files are tasks by their names', () => {
  const files = ['init.json', 'init.rb', 'linux.sh', 'README.md', 'a.conf', 'Upper.sh', 'bare', 'x.y.sh'];
  expect(taskNamesInFiles('package', files)).toEqual(['package::bare', 'package', 'package::linux']);
});

describe('metadata', () => {
  test('specifies the program, where it runs, its files and its input', () => {
    const metadata = {
      files: ['a/files/x'],
      input_method: 'stdin',
      implementations: [
        { name: 'init.rb', requirements: ['puppet-agent'] },
        { name: 'w.ps1', requirements: ['powershell'], input_method: 'powershell', files: ['a/lib/'] },
      ],
    };
    expect(task(metadata, ['init.json', 'init.rb', 'w.ps1'])).toMatchObject({
      programs: [
        { file: 'package/tasks/init.rb', needs: ['puppet-agent'], input: 'stdin', files: ['a/files/x'] },
        { file: 'package/tasks/w.ps1', input: 'powershell', files: ['a/files/x', 'a/lib/'] },
      ],
    });
    expect(task(undefined)).toMatchObject({ programs: [{ input: 'both', needs: [] }] });
  });

  test('is not needed to tell a program from its copies, which have two extensions', () => {
    const files = ['init.json', 'init.json.orig', 'init.sh', 'init.sh.bak'];
    expect(task({}, files)).toMatchObject({ programs: [{ file: 'package/tasks/init.sh' }] });
    expect(task({}, ['init.json', 'init.v2.sh'])).toMatchObject({
      programs: [{ file: 'package/tasks/init.v2.sh' }],
    });
  });

  test('can have a member twice, as that of the module service', () => {
    const metadata = '{"input_method":"stdin","input_method":"environment"}';
    const read = readTask('package', { files: ['init.sh'], metadata });
    expect(read).toMatchObject({ value: { programs: [{ input: 'environment' }] } });
  });

  test.each([
    [
      { implementations: [{ name: 'none.sh' }] },
      ['init.sh'],
      'package refers to the file none.sh, which does not exist',
    ],
    [{ remote: true }, ['init.sh'], 'package is a remote task for devices, and cannot run on nodes'],
    [{}, ['init.sh', 'init.rb'], /could be any of init.sh, init.rb/],
    [{}, ['init.json'], 'package has no executable'],
    [{ parameters: [] }, ['init.sh'], /parameters must be an object/],
  ])('%j with %j is refused', (metadata, files, problem) => {
    expect(task(metadata, files)).toEqual(
      typeof problem === 'string' ? problem : expect.stringMatching(problem),
    );
  });
});

describe('parameters', () => {
  const given = (type: string, value?: string, rest: object = {}): unknown => {
    const facts = task({ parameters: { x: { type, ...rest } } });
    if (typeof facts === 'string') return facts;
    const { problems, parameters, secrets } = taskValues(
      facts,
      value === undefined ? {} : { x: valueOfText(facts.parameters?.get('x'), value) },
    );
    if (problems.length > 0) return problems;
    return 'x' in secrets ? { secret: secrets['x'] } : parameters['x'];
  };

  test.each([
    ['Enum[install, dist-upgrade]', 'dist-upgrade', 'dist-upgrade'],
    ['Optional[Integer[3]]', '5', 5],
    ['Variant[Boolean, Enum["true"]]', 'false', false],
    ['Variant[String,Array,Undef]', '[1]', [1]],
    ['Pattern[/\\A[0-9]+\\Z/]', '12', '12'],
    ['Optional[Boolean]', undefined, undefined],
    ['Stdlib::Absolutepath', '/a', '/a'],
    ['Stdlib::Filemode', '644', '644'],
    ['Optional[Hash[String, String]]', '{"a":"b"}', { a: 'b' }],
    ['Array[Stdlib::Host]', '["a"]', ['a']],
    ['Site::Flag', 'false', false],
    ['Site::Maybe', 'null', null],
    ['Struct[{a => Integer}]', '{"a":1}', { a: 1 }],
    ['Integer[1, default]', '5', 5],
    ['Sensitive[String]', 'x', { secret: 'x' }],
    ['Optional[Sensitive[String]]', 'x', { secret: 'x' }],
    ['Variant[String, Sensitive[String]]', 'x', { secret: 'x' }],
  ] as const)('%s takes %s', (type, text, value) => {
    expect(given(type, text)).toEqual(value);
  });

  test('can be optional though their type is not known', () => {
    const facts = task({ parameters: { port: { type: 'Optional[Stdlib::Port]' } } });
    expect(typeof facts !== 'string' && facts.parameters?.get('port')?.type.isOptional).toBe(true);
  });

  test.each([
    ['Stdlib::Port', 'the definition of Stdlib::Port was not found'],
    ['Pattern[/(?>a)/]', '"/(?>a)/" is not supported in a pattern here'],
  ])('of the type %s are reported as unchecked', (type, why) => {
    const facts = task({ parameters: { x: { type } } });
    expect(typeof facts !== 'string' && taskValues(facts, { x: 'b' })).toMatchObject({
      problems: [],
      warnings: [`the parameter x of package is not fully checked: ${why}`],
    });
  });

  test('have defaults, and can be sensitive', () => {
    expect(given('Integer', undefined, { default: 3 })).toBe(3);
    expect(given('String', 'x', { sensitive: true })).toEqual({ secret: 'x' });
  });

  test.each([
    ['Enum[install, status]', 'stat', /the parameter x of package must be one of install, status/],
    ['Site::Path', undefined, /needs a value.*the definition of Site::Path was not found/],
    ['Integer', 'a', /must be an integer/],
    ['Pattern[/^[a-z]+\\z/]', 'a\n1', /must be a string matching/],
    ['String[1]', undefined, /the parameter x of package needs a value: a string/],
  ])('%s refuses %s', (type, text, problem) => {
    expect(given(type, text)).toEqual([expect.stringMatching(problem)]);
  });

  test('that the task does not have are refused with the nearest one', () => {
    const facts = task({ parameters: { version: {} } });
    if (typeof facts === 'string') throw new Error(facts);
    expect(taskValues(facts, { verison: 'x' }).problems).toEqual([
      'the task package has no parameter verison: did you mean version?',
    ]);
  });
});
