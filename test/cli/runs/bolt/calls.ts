/**
 * Calls of tasks, each with Bolt's result. Every `bolt` value was confirmed by running OpenBolt 5.6.0 (local transport, on Ruby 3.1 with
 * json 2.6 and the libraries of Puppet 7.23). `BOLT=PATH npx vitest run test/cli/runs/bolt` repeats that with an installed Bolt.
 */

/** Nothing runs. */
export const refused = 'refused';

export type Result =
  | typeof refused
  /** The result object as JSON, without `_task`. Of an `_error`, only the members that are listed here are compared. */
  | { readonly ok: string }
  | { readonly failed: string };

export interface Call {
  readonly title: string;
  /** The metadata of the task, as an object or as the file's text. */
  readonly metadata?: object | string;
  /** For /bin/sh. Default: it returns its parameters. */
  readonly script?: string;
  /** The command line after the task's name. */
  readonly words?: readonly string[];
  readonly bolt: Result;
  /** Where Futurestore differs on purpose. docs/guides/tasks.md lists these. */
  readonly here?: Result;
}

/** The rest of the Bolt project `shop`, each file with its mode. */
export const projectFiles: Readonly<Record<string, string | readonly [string, number]>> = {
  'bolt-project.yaml': 'name: shop\nmodulepath: [site-modules]\n',
  'site-modules/site/types/port.pp': '# A port.\r\ntype Site::Port = Integer[1, 65535] # no 0\r\n',
  'site-modules/site/types/mode.pp': 'type Site::Mode = Pattern[/\\A[0-7]{3,4}\\z/]',
  'site-modules/site/types/maybe.pp': 'type Site::Maybe = Optional[Site::Port]',
  'site-modules/site/types/tree.pp': 'type Site::Tree = Array[Variant[Integer, Site::Tree]]',
  '.modules/lib/types/net/httpurl.pp':
    'type Lib::Net::HTTPUrl = Pattern[\n  /(?i:\\Ahttps?:\\/\\/.*\\z)/,\n]',
  '.modules/lib/types/path.pp': 'type Lib::Path = Pattern[/\\A\\/([^\\n\\/\\0]+\\/*)*\\z/]',
  '.modules/lib/files/conf/open': ['', 0o644],
  '.modules/lib/files/conf/secret': ['', 0o600],
  '.modules/lib/files/conf/tool': ['', 0o755],
  'files/greeting': 'hello',
};

/** The type of the parameter x, what follows `x=`, the JSON that Bolt gives to the task, and ours if that differs. */
type Typed = readonly [type: string | undefined, text: string | undefined, bolt: string, here?: string];

const omitted = 'omitted';

const typed: readonly Typed[] = [
  [undefined, 'false', 'false'],
  [undefined, '007', '"007"'],
  [undefined, '2.40.1', '"2.40.1"'],
  [undefined, '', '""'],
  [undefined, '"3"', '"3"'],
  [undefined, '{"a":[1,null,4.0]}', '{"a":[1,null,4.0]}'],
  [undefined, undefined, omitted],
  ['Any', '3', '3'],
  ['Data', 'null', 'null'],
  ['String', 'false', '"false"'],
  ['String', 'null', '"null"'],
  ['String', '"quoted"', '"quoted"'],
  ['String[1]', '', refused],
  ['String[1, 2]', '😀😀', '"😀😀"'],
  ['Optional[String]', 'null', 'null'],
  ['Variant[String, Boolean]', 'false', 'false'],
  ['Variant[String, Array]', '[1]', '[1]'],
  ['Variant[Float, String]', '4', '"4"'],
  ['Variant[Float, Integer]', '4', '4'],
  ['Boolean', 'yes', refused],
  ['Boolean[true]', 'false', refused],
  ['Integer', '9007199254740993', '9007199254740993'],
  ['Integer[0, 9007199254740992]', '9007199254740993', refused],
  ['Integer[1, default]', '0', refused],
  ['Integer[default, 0xff]', '255', '255'],
  ['Integer', '1.5', refused],
  ['Float', '0.30000000000000004', '0.30000000000000004'],
  ['Float', '4', refused, '4.0'],
  ['Numeric[1, 2]', '2.5', refused],
  ['Enum["1", "2"]', '1', '"1"'],
  ["Enum['on', true]", 'ON', '"ON"'],
  ['Scalar', '[1]', '"[1]"'],
  ['NotUndef', undefined, refused],
  ['Optional[on]', 'off', refused],
  ['Collection[1]', '{}', refused],
  ['Array[String, 1]', '[]', refused],
  ['Array[String, 1]', 'a', refused],
  ['Tuple[String, Integer]', '["a",1]', '["a",1]'],
  ['Tuple[String, Integer]', '["a"]', refused],
  ['Tuple[String, Integer, 1, 3]', '["a",1,2]', '["a",1,2]'],
  ['Hash[String, String]', undefined, refused],
  ['Hash[String, String]', '{"a":1}', refused],
  ['Hash[String[2], Integer, 1]', '{"ab":1}', '{"ab":1}'],
  ['Struct[{name => String}]', undefined, refused],
  ['Struct[{name => String}]', '{"name":"a","b":1}', refused],
  ["Struct[{a => Optional[String], Optional['b'] => Integer}]", '{}', '{}'],
  ['Struct[{Optional[b] => Integer}]', '{"b":null}', refused],
  ['Struct[{NotUndef[a] => Optional[String]}]', '{}', refused],
  ['SemVer', '1.2.3', refused],
  ['Sensitive[String]', 'a', refused, '"a"'],
  ['Pattern[/\\A[[:alpha:]]\\h+\\z/]', 'äF0', '"äF0"'],
  ['Pattern[/\\A[\\w-.]{,3}\\z/]', 'a-.b', refused],
  ['Pattern[/\\A(?i:[a-c]x)y\\z/]', 'BXy', '"BXy"'],
  ['Pattern[/\\A(?i:[a-c]x)y\\z/]', 'BXY', refused],
  ['Pattern[/(?x) ^ b $ # a line/]', 'a\nb', '"a\\nb"'],
  ['Pattern[/\\Aa.b\\z/]', 'a\nb', refused],
  ['Pattern["^a\\\\d$"]', 'a1', '"a1"'],
  ['Site::Port', '8080', '8080'],
  ['Site::Port', '0', refused],
  ['Site::Port', undefined, refused],
  ['Site::Mode', '644', '"644"'],
  ['Site::Maybe', undefined, omitted],
  ['Site::Tree', '[1,[2,[3]]]', '[1,[2,[3]]]'],
  ['Site::Tree', '[1,["2"]]', refused],
  ['Array[Lib::Net::HTTPUrl]', '["HTTP://a"]', '["HTTP://a"]'],
  ['Lib::Path', 'etc', refused],
];

const given = (json: string): Result =>
  json === refused ? refused : { ok: json === omitted ? '{}' : `{"x":${json}}` };

const parameters: readonly Call[] = typed.map(([type, text, bolt, here]) => ({
  title: `${type ?? 'no type'} ${text === undefined ? 'is omitted' : `gets ${JSON.stringify(text)}`}`,
  metadata: { parameters: { x: { type } } },
  words: text === undefined ? [] : [`x=${text}`],
  bolt: given(bolt),
  ...(here !== undefined && { here: given(here) }),
}));

const withDefault = (type: string, value: unknown): object => ({
  parameters: { x: { type, default: value } },
});

const prints = (title: string, stdout: string, bolt: Result, after = ''): Call => ({
  title,
  script: `printf %s '${stdout}'; ${after}`,
  bolt,
});

const exitError = (msg: string): string =>
  JSON.stringify({
    kind: 'puppetlabs.tasks/task-error',
    issue_code: 'TASK_ERROR',
    msg,
    details: { exit_code: 3 },
  });

const invalidError = '{"_error":{"kind":"bolt/invalid-task-error"}}';
const numbers = (count: number): string => Array.from({ length: count }, (_, index) => index + 1).join(',');

export const calls: readonly Call[] = [
  ...parameters,
  { title: 'no metadata', words: ['a=false', 'b=3', 'c=x'], bolt: { ok: '{"a":false,"b":3,"c":"x"}' } },
  { title: 'empty metadata', metadata: '', words: ['a=1'], bolt: { ok: '{"a":1}' } },
  { title: 'an unknown parameter', metadata: { parameters: {} }, words: ['a=1'], bolt: refused },
  { title: 'a default', metadata: withDefault('Integer', 3), bolt: given('3') },
  { title: 'a default of null', metadata: withDefault('Optional[String]', null), bolt: given('null') },
  { title: 'a default that does not fit', metadata: withDefault('Integer', 'a'), bolt: refused },
  {
    title: 'null gets the default',
    metadata: withDefault('Optional[Integer]', 3),
    words: ['x=null'],
    bolt: given('3'),
  },
  {
    title: 'false does not get the default',
    metadata: withDefault('Boolean', true),
    words: ['x=false'],
    bolt: given('false'),
  },
  {
    title: 'a sensitive parameter',
    metadata: { parameters: { x: { type: 'Integer', sensitive: true } } },
    words: ['x=12'],
    bolt: given('12'),
  },
  {
    title: 'variables',
    script: 'echo "$PT_a $PT_b $PT_c"',
    words: ['a=false', 'b=[1, "x"]', 'c=two words'],
    bolt: { ok: '{"_output":"false [1,\\"x\\"] two words\\n"}' },
  },
  {
    title: 'the variable for null',
    script: 'printf %s "${PT_a-unset}"',
    words: ['a=null'],
    bolt: { ok: '{"_output":"null"}' },
    here: { ok: '{"_output":"unset"}' },
  },
  { title: 'noop', metadata: { supports_noop: true }, words: ['--noop'], bolt: { ok: '{"_noop":true}' } },
  { title: 'noop without supports_noop', words: ['--noop'], bolt: refused },

  prints('nothing', '', { ok: '{"_output":""}' }),
  prints('a list', '[1]', { ok: '{"_output":"[1]"}' }),
  prints('two objects', '{}{}', { ok: '{"_output":"{}{}"}' }),
  prints('_output and more', '{"_output":"a","b":1}', { ok: '{"_output":"a","b":1}' }),
  prints('an object and a warning', '{"a":1}', { ok: '{"a":1}' }, 'echo warning >&2'),
  prints('a text and a warning', 'a', { ok: '{"_output":"a"}' }, 'echo warning >&2'),
  prints('long numbers', '{"a":1766000000123456789,"b":4.0}', { ok: '{"a":1766000000123456789,"b":4.0}' }),
  prints('a comment', '{"a":/* b */"//"}', { ok: '{"a":"//"}' }),
  prints('_sensitive', '{"a":1,"_sensitive":2}', { ok: '{"a":1,"_sensitive":"Sensitive [value redacted]"}' }),
  {
    title: 'a long text',
    script: 'printf %s $(seq -s, 5000)',
    bolt: { ok: `{"_output":"${numbers(5000)}"}` },
  },
  {
    title: 'a large object with _error',
    script: `printf '{"_error":{"msg":"full"},"log":[%s]}' "$(seq -s, 700000)"`,
    bolt: { failed: `{"_error":{"msg":"full"},"log":[${numbers(700_000)}]}` },
  },

  prints('_error', '{"_error":{"msg":"a"}}', {
    failed: '{"_error":{"msg":"a","kind":"bolt/error","details":{}}}',
  }),
  prints('_error and an exit code', '{"_error":{"msg":"a"}}', { failed: '{"_error":{"msg":"a"}}' }, 'exit 3'),
  prints('_error and a member twice', '{"a":1,"a":2,"_error":{"msg":"a"}}', {
    failed: '{"a":2,"_error":{}}',
  }),
  prints('_error and an unknown escape', '{"_error":{"msg":"\\d+"}}', { failed: '{"_error":{"msg":"d+"}}' }),
  prints('_error: null', '{"_error":null}', { failed: invalidError }),
  prints('_error: false', '{"_error":false}', { failed: invalidError }),
  prints('_error without msg', '{"_error":{"kind":"a/b"}}', { failed: invalidError }),
  {
    title: 'invalid UTF-8',
    script: "printf 'a\\377'",
    bolt: { failed: '{"_error":{"msg":"The task result contained invalid UTF-8 on stdout"}}' },
  },
  prints(
    'an exit code',
    '',
    { failed: `{"_output":"","_error":${exitError('The task failed with exit code 3 and no output')}}` },
    'exit 3',
  ),
  prints(
    'an exit code and stderr',
    '',
    {
      failed: `{"_output":"","_error":${exitError('The task failed with exit code 3 and no stdout, but stderr contained:\na\nb\n')}}`,
    },
    'echo a >&2; echo b >&2; exit 3',
  ),
  prints(
    'an exit code and both streams',
    '{"a":1}',
    { failed: `{"a":1,"_error":${exitError('The task failed with exit code 3')}}` },
    'echo b >&2; exit 3',
  ),

  {
    title: 'the modes of files',
    metadata: { files: ['lib/files/conf/'] },
    script: 'cd "$PT__installdir/lib/files"; echo $(stat -c %a conf conf/*)',
    bolt: { ok: '{"_output":"755 644 600 755\\n"}' },
  },
  {
    title: "a file of the project's own",
    metadata: { files: ['shop/files/greeting'] },
    script: 'cat "$PT__installdir/shop/files/greeting"',
    bolt: { ok: '{"_output":"hello"}' },
  },
  { title: 'a missing file', metadata: { files: ['lib/files/none'] }, bolt: refused },
];
