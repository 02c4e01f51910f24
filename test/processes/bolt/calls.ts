/**
 * The calls that OpenBolt 5.6.0 makes for web1 in the first half of project/plans/init.pp, and what it writes to their standard input.
 * bolt.test.ts replays them, and compares them with those of a real Bolt.
 *
 * $TMP is Bolt's temporary directory, $MARK what it expects on standard error before it writes to sudo, $LIBEXEC the directory of its
 * helpers, $GROUP the group that `id` has printed, $PROJECT the project, and $SITE the directory in which the nodes work.
 */

export interface RecordedCall {
  /** A shell line, or the two places of a copy. */
  readonly call: string | readonly [from: string, to: string];
  /** Without it, Bolt leaves standard input open. */
  readonly stdin?: string;
  /** What the replay expects. Default: no output, and exit code 0. */
  readonly stdout?: string | RegExp;
  readonly stderr?: string;
  readonly exitCode?: number;
}

export interface RecordedOperation {
  readonly title: string;
  readonly needsSudo?: true;
  readonly calls: readonly RecordedCall[];
  /** The runs that it leaves in the history. */
  readonly history: readonly string[];
}

const raw = String.raw;
const connect = { call: 'exit', stdin: '' };
const prepare = [connect, { call: 'mkdir -m 700 $TMP' }];
const cleanUp = { call: 'rm -rf $TMP' };
const upload = (source: string, name: string): RecordedCall => ({ call: [source, `root@web1:$TMP/${name}`] });
const program = (source: string, name: string): readonly RecordedCall[] => [
  upload(source, name),
  { call: `chmod u+x $TMP/${name}` },
];
const shop = '$PROJECT/modules/shop';
const sudo = raw`sudo -S -H -u nobody -p \[sudo\]\ Bolt\ needs\ to\ run\ as\ another\ user,\ password:\ `;

export const recorded: readonly RecordedOperation[] = [
  {
    title: "a command runs in the user's shell, with both outputs and its exit code",
    calls: [
      connect,
      {
        call: 'echo out; echo err >&2; [[ -n bash ]] && exit 3',
        stdout: 'out\n',
        stderr: 'err\n',
        exitCode: 3,
      },
    ],
    history: ['bolt command echo on web1: failed'],
  },
  {
    title: 'a task gets a secret, and returns it',
    calls: [
      ...prepare,
      ...program(`${shop}/tasks/login.sh`, 'login.sh'),
      {
        call: raw`/usr/bin/env PT_password=it\'s\ hunter2 PT__task=shop::login sh -c $TMP/login.sh`,
        stdin: `{"password":"it's hunter2"}`,
        stdout: /"variable": "it's hunter2", "_sensitive": \{"password":"it's hunter2"\}\}\n$/,
      },
      cleanUp,
    ],
    history: ['bolt task shop::login on web1: ok'],
  },
  {
    title: 'a task runs as another user, and gets its input after sudo has finished',
    needsSudo: true,
    calls: [
      ...prepare,
      ...program(`${shop}/tasks/login.sh`, 'login.sh'),
      { call: 'id -g nobody', stdout: /^\d+\n$/ },
      { call: 'chown -R nobody:$GROUP $TMP' },
      {
        call: raw`${sudo} /usr/bin/env PT_password=hunter2 PT__task=shop::login sh -c echo\ $MARK\ 1\>\&2\;\ cd\;\ $TMP/login.sh`,
        stdin: '{"password":"hunter2"}\n',
        stdout: '{"user": "nobody", "variable": "hunter2", "_sensitive": {"password":"hunter2"}}\n',
      },
      { call: raw`${sudo} sh -c cd\;\ rm\ -rf\ $TMP` },
    ],
    history: ['bolt command id on web1: ok', 'bolt task shop::login on web1: ok'],
  },
  {
    title: 'a task has further files, and no input',
    calls: [
      ...prepare,
      { call: 'mkdir -p $TMP/shop/tasks $TMP/shop/files/site/css $TMP/shop/files/site' },
      upload(`${shop}/files/site/css/main.txt`, 'shop/files/site/css/main.txt'),
      upload(`${shop}/files/site/index.txt`, 'shop/files/site/index.txt'),
      ...program(`${shop}/tasks/init.sh`, 'shop/tasks/init.sh'),
      {
        call: '/usr/bin/env PT__task=shop PT__installdir=$TMP sh -c $TMP/shop/tasks/init.sh',
        stdout: 'index\nstyle\n',
      },
      cleanUp,
    ],
    history: ['bolt task shop on web1: ok'],
  },
  {
    title: 'a task that returns an error has failed, though it exits with 0',
    calls: [
      ...prepare,
      ...program('$PROJECT/tasks/refuse.sh', 'refuse.sh'),
      { call: '$TMP/refuse.sh', stdin: '{"_task":"site::refuse"}', stdout: /the password hunter2 is wrong/ },
      cleanUp,
    ],
    history: ['bolt task site::refuse on web1: failed'],
  },
  {
    title: 'a script gets arguments and variables',
    calls: [
      ...prepare,
      ...program(`${shop}/scripts/greet.sh`, 'greet.sh'),
      { call: raw`/usr/bin/env GREETING=hello sh -c $TMP/greet.sh\ a\\\ b\ -c`, stdout: 'hello|a b|-c\n' },
      cleanUp,
    ],
    history: ['bolt script greet.sh on web1: ok'],
  },
  {
    title: 'a directory is uploaded',
    calls: [
      ...prepare,
      upload(`${shop}/files/site`, 'site'),
      { call: raw`mv -f $TMP/site $SITE/web1/my\ site` },
      cleanUp,
    ],
    history: ['bolt upload on web1: ok'],
  },
  {
    title: 'a directory is downloaded',
    calls: [connect, { call: [raw`root@web1:$SITE/web1/my\ site`, '$PROJECT/downloads/site/web1'] }],
    history: ['bolt download on web1: ok'],
  },
  {
    title: 'a file is downloaded with run-as',
    calls: [
      ...prepare,
      { call: raw`cp -r $SITE/web1/my\ site/index.txt $TMP` },
      { call: 'id -g root', stdout: '0\n' },
      { call: 'chown -R root:$GROUP $TMP' },
      { call: ['root@web1:$TMP/index.txt', '$PROJECT/downloads/index/web1'] },
      cleanUp,
    ],
    needsSudo: true,
    history: ['command cp', 'command id', 'command chown', 'download', 'cleanup'].map(
      (what) => `bolt ${what} on web1: ok`,
    ),
  },
  {
    title: 'an apply block with a failed resource has failed, though it exits with 0',
    calls: [
      ...prepare,
      ...program('$LIBEXEC/apply_catalog.rb', 'apply_catalog.rb'),
      {
        call: '/usr/bin/env ruby $TMP/apply_catalog.rb',
        stdin: '{"catalog":{}}',
        stdout: /"status":"failed"/,
      },
      cleanUp,
    ],
    history: ['bolt apply on web1: failed'],
  },
];

/** The next operation of the plan. */
export const largeUpload: readonly RecordedCall[] = [
  ...prepare,
  upload('$SITE/large', 'large'),
  { call: 'mv -f $TMP/large $SITE/web1/large' },
  cleanUp,
];

/** As Bolt passes them. */
export const argumentsOf = ({ call }: RecordedCall): readonly string[] =>
  typeof call === 'string'
    ? ['-o', 'BatchMode=yes', 'root@web1', '--', call]
    : ['-o', 'BatchMode=yes', ...call];
