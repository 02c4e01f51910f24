/** A real relay that demands signatures gets the orders of a signed plan, and orders that a compromised server could forge. */
import { chmodSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { publishPlans, showPublication } from '../../src/orchestration/operations/index.ts';
import { readOrder, readPublication } from '../../src/orchestration/plans/records/index.ts';
import type { Order, SignedStep, Work } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { connectionKey, nodeRecordKey, publicationKey } from '../../src/protocol/keys/index.ts';
import { Operator, write } from './support/operator.ts';
import { classOf } from './support/orders.ts';

const [ops, other] = [makeOperatorKey(), makeOperatorKey()];
const dayMs = 24 * 3600 * 1000;
let operator: Operator;

const program = (): string => operator.remote('note');
const noted = (): string =>
  existsSync(operator.remote('log')) ? readFileSync(operator.remote('log'), 'utf8') : '';

const planText = (greeting = 'hello'): string => String.raw`
parameters:
  version: { type: 'Pattern[/\A[0-9]+\z/]' }
  stage: { type: String }
  side: { type: 'Enum[web, db]', default: web }
publish: { fixed: { stage: secret-stage } }
lockstep: true
steps:
  - name: install
    command: ${program()} ${greeting} $side $version $stage
    env_vars: { MODE: quiet }
    check: { command: ${program()} checked }
    timeout: 10m
    targets: ${'$'}{side}1
  - { name: look, apply: shop, parameters: { version: $version }, noop: true, targets: web1 }
  - { name: elsewhere, command: ${program()} elsewhere, when: install.failed, targets: db1 }
`;

const publish = async (text = planText(), ...options: readonly string[]): Promise<void> => {
  write(operator.local('deploy.yaml'), text);
  const { stderr, code } = await operator.run(['plan', 'publish', 'deploy.yaml', ...options], {
    nowMs: Date.now(),
  });
  expect(code, stderr).toBe(0);
};

const place = async (): Promise<SignedStep['place']> => {
  const read = readPublication(
    (await operator.client.get(publicationKey('deploy')))?.value ?? new Uint8Array(),
  );
  if (!read.ok || read.value.signature === undefined) throw new Error('the plan is not signed');
  return read.value.signature.place;
};

const install = (line = 'hello web 7 secret-stage'): Work => ({
  kind: 'command',
  command: `${program()} ${line}`,
  envVars: { MODE: 'quiet' },
});

interface Forgery extends Partial<Omit<Order, 'signedPlan'>>, Partial<SignedStep> {}

/** Writes an order directly, as a server can. Without changes, it is the first one of a run with version=7. */
const forge = async (changes: Forgery = {}): Promise<string> => {
  const {
    work = install(),
    step = 'install',
    parameters = { version: '7' },
    place: given,
    ...order
  } = changes;
  const signedPlan = { place: given ?? (await place()), step, parameters };
  const key = await operator.node.give(work, { purpose: `deploy, step ${step}`, signedPlan, ...order });
  const { outcome, cause = '' } = await operator.node.result(key);
  return outcome === 'failed' ? cause : 'accepted';
};

const kinds = ['command', 'apply', 'agent', 'restart', 'task'] as const;
const demanding = () => ({
  take: kinds,
  signed: kinds,
  keys: { ops: ops.publicKey },
  modulepath: operator.remote('modules'),
});

beforeAll(async () => {
  operator = await Operator.start();
  await operator.relay(demanding());
  const own = await operator.client.get(nodeRecordKey('web1'));
  await operator.client.resolve(nodeRecordKey('db1'), own?.value ?? '');
  // Offline, and the first by name: publishing must ask web1 about tasks.
  await operator.client.reject(connectionKey('db1'));
  write(operator.local('ops.key'), ops.privateKey);
  write(operator.local('other/ops.key'), other.privateKey);
  chmodSync(write(program(), `#!/bin/sh\necho "$*" >> ${operator.remote('log')}\n`), 0o755);
});
afterAll(() => operator.close());
beforeEach(async () => {
  rmSync(operator.remote('log'), { force: true });
  await publish(planText(), '--key', 'ops.key');
});

test('a node that demands signatures takes part in a signed plan, and in no other', async () => {
  const start = () => operator.run(['plan', 'start', 'deploy', 'version=7']);
  expect(await start()).toMatchObject({ code: 0 });
  expect(noted()).toBe('hello web 7 secret-stage\nchecked\n');
  expect(operator.node.manifests).toContain("version => '7'");
  await publish();
  expect((await start()).stderr).toContain("web1 accepts a command only with an operator's signature");
});

test('publishing a signed plan without the key warns that it loses its signature', async () => {
  const warnings = async (...words: readonly string[]): Promise<string> =>
    (await operator.run(['plan', ...words, 'deploy.yaml'], { nowMs: Date.now() })).stderr;
  const lost = 'deploy was signed with the key ops, but the new version is not';
  expect(await warnings('publish', '--force', '--key', 'ops.key')).not.toContain(lost);
  expect(await warnings('diff')).toContain(lost);
  expect(await warnings('publish')).toContain(lost);
  expect(await warnings('publish', '--force')).not.toContain(lost);
});

test('the JSON of plan publish and plan check has the warnings', async () => {
  const restart = '  - { name: again, reboot: { back_within: 2h }, timeout: 1h, targets: web1 }';
  write(operator.local('deploy.yaml'), planText() + restart);
  const jsonOf = async (...words: readonly string[]): Promise<unknown> =>
    JSON.parse((await operator.run(['plan', ...words, '--json'], { nowMs: Date.now() })).stdout);
  const warnings = [expect.stringContaining('step again, reboot, back_within: is longer')];
  expect(await jsonOf('publish', 'deploy.yaml')).toMatchObject({ plans: [{ warnings }] });
  expect(await jsonOf('check', 'deploy.yaml', 'version=7', 'stage=a', '--offline')).toMatchObject({
    check: { warnings },
  });
});

test('a published pattern is printed as it was written, and control characters are escaped', async () => {
  const pattern = String.raw`Pattern[/\A[0-9]+\z/]`;
  await publish(`description: "a\\e[2Jb"${planText()}`, '--key', 'ops.key');
  const { stdout } = await operator.run(['plan', 'published', 'deploy']);
  expect(stdout).toContain(`version: ${pattern}`);
  expect(stdout).toContain(String.raw`a\u001b[2Jb`);
  write(operator.local('deploy.yaml'), planText().replace('[0-9]', '[1-9]'));
  expect((await operator.run(['plan', 'diff', 'deploy.yaml'])).stdout).toContain(pattern);
});

// Promise: signed-plans-limit-a-compromised-server
test('it refuses every order that is not a step of the plan, for this node, with permitted parameters', async () => {
  const shop = {
    kind: 'apply',
    sections: [{ kind: 'class', name: 'shop', parameters: { version: '7' } }],
  } as const;
  const notTheWork = 'its work is not that of step';
  const forgeries: readonly (readonly [Forgery, string])[] = [
    [{ work: install('other') }, notTheWork],
    [{ work: install('hello web 8 secret-stage') }, notTheWork],
    [{ work: { ...install(), runAs: 'nobody' } as Work }, notTheWork],
    [{ work: { ...install(), envVars: { MODE: 'quiet', PATH: '/tmp' } } as Work }, notTheWork],
    [{ work: { ...install(), parallel: true } as Work }, notTheWork],
    [{ work: { ...install(), attached: { caller: 'a', input: true } } as Work }, notTheWork],
    [{ work: { kind: 'restart' } }, notTheWork],
    [{ work: { kind: 'agent', tags: [] } }, notTheWork],
    [{ work: { ...shop, environment: 'test' }, step: 'look', noop: true }, notTheWork],
    [{ work: shop, step: 'look' }, 'signed only for noop'],
    [
      { work: install('hello web x secret-stage'), parameters: { version: 'x' } },
      'does not permit these values',
    ],
    [
      { work: install('hello web 7 test'), parameters: { version: '7', stage: 'test' } },
      'has fixed the parameter',
    ],
    [
      { work: install('hello db 7 secret-stage'), parameters: { version: '7', side: 'db' } },
      'not signed for web1',
    ],
    [
      { work: { kind: 'command', command: `${program()} elsewhere` }, step: 'elsewhere' },
      'not signed for web1',
    ],
    [{ step: 'other' }, 'has no step other'],
    [{ timeoutMs: 600_001 }, 'its timeout is longer'],
    [{ purpose: 'anything' }, 'its purpose'],
    [{ place: { ...(await place()), secret: btoa('x'.repeat(32)) } }, 'cannot be read'],
    [{ place: { ...(await place()), secret: '' } }, 'cannot be read'],
  ];
  const runs = operator.node.runs.length;
  for (const [forgery, refusal] of forgeries) expect(await forge(forgery)).toContain(refusal);
  for (const work of [install(), shop, { kind: 'agent', tags: [] }, { kind: 'restart' }] as const)
    expect((await operator.node.result(await operator.node.give(work))).cause).toContain(
      "only with an operator's signature",
    );
  expect([noted(), operator.node.runs.length]).toEqual(['', runs]);
  // What a server can still do: repeat a step, or only its check.
  expect([await forge(), await forge(), await forge({ work: install('checked') })]).toEqual(
    Array(3).fill('accepted'),
  );
});

// Promise: signed-plans-limit-a-compromised-server
test("a signed task runs, and another task's files are refused in its place", async () => {
  const task = (word: string): string =>
    write(operator.remote('modules/shop/tasks/init.sh'), `#!/bin/sh\n${program()} ${word} "$PT_version"\n`);
  const plan = 'steps: [{ name: install, task: shop, parameters: { version: "7" }, targets: web1 }]';
  const orderOfRun = async (): Promise<Order> => {
    const { stdout, stderr, code } = await operator.run(['plan', 'start', 'deploy', '--json']);
    expect(code, stdout + stderr).toBe(0);
    const { run } = JSON.parse(stdout) as { run: string };
    const stored = await operator.client.get(`nodes/web1/orders/${run}/install.1`);
    const read = readOrder(stored?.value ?? new Uint8Array());
    if (!read.ok) throw new Error(read.problem);
    return read.value;
  };
  task('first');
  await publish(plan, '--key', 'ops.key');
  const first = await orderOfRun();
  task('second');
  await publish(plan, '--key', 'ops.key');
  const second = await orderOfRun();
  expect(await forge({ work: first.work, parameters: {} })).toContain('its work is not that of step');
  expect(await forge({ work: second.work, parameters: {} })).toBe('accepted');
  expect(noted()).toBe('first 7\nsecond 7\nsecond 7\n');
});

test('a signed plan can reboot a node that refuses every other reboot', async () => {
  const systemctl = program();
  await operator.relay({ take: ['reboot'], signed: ['reboot'], keys: { ops: ops.publicKey }, systemctl });
  onTestFinished(async () => void (await operator.relay(demanding())));
  await publish('steps: [{ name: install, reboot: true, targets: web1 }]', '--key', 'ops.key');
  const work = { kind: 'reboot', backWithinMs: 600_000, message: 'forged' } as const;
  expect(await forge({ work, parameters: {} })).toContain('its work is not that of step');
  const ended = operator.run(['plan', 'start', 'deploy']);
  await expect.poll(noted).toBe('reboot --message=Futurestore: deploy, step install\n');
  await operator.site.stopRelay();
  await operator.node.reboot(0);
  await operator.relay();
  expect(await ended).toMatchObject({ code: 0 });
});

const loopText = (nodes: string): string => `
lockstep: true
parameters: { nodes: { type: String, default: db1 } }
steps:
  - { name: roll, plan: one, for_each: { node: ${nodes} } }
  - { name: last, command: ${program()} last, targets: web1, always: true }
`;

const publishLoop = (nodes: string, ...options: readonly string[]): Promise<void> => {
  const steps = `[{ name: drain, command: ${program()} drain $node, targets: web1 }, { name: own, command: ${program()} own, targets: $node, when: drain.failed }]`;
  write(operator.local('one.yaml'), `parameters: { node: { type: String } }\nsteps: ${steps}`);
  return publish(loopText(nodes), '--key', 'ops.key', ...options);
};

const forgeInLoop = (step: string, line: string, parameters = {}): Promise<string> =>
  forge({ step, parameters, work: { kind: 'command', command: `${program()} ${line}` } });

test('it accepts the orders of a loop only for the nodes that were signed', async () => {
  await publishLoop('[web1, db1]');
  expect(await operator.run(['plan', 'start', 'deploy'])).toMatchObject({ code: 0 });
  expect(noted()).toBe('drain web1\ndrain db1\nlast\n');
  expect(await forgeInLoop('roll.own@web1', 'own')).toBe('accepted');
  expect(await forgeInLoop('roll.own@db1', 'own')).toContain('was not signed for web1');
  expect(await forgeInLoop('roll.drain@db1', 'drain web1')).toContain('its work is not that of step');
  expect(await forgeInLoop('roll', 'drain web1')).toContain('its work is not that of step');
  await publishLoop('db1');
  expect(await forgeInLoop('roll.drain@web1', 'drain web1')).toContain(
    'roll.drain of deploy was not signed for web1',
  );
  await publishLoop('$nodes', '--nodes', 'web1,db1');
  expect(await forgeInLoop('roll.drain@db1', 'drain db1', { nodes: 'db*' })).toBe('accepted');
  expect(await forgeInLoop('roll.drain@db2', 'drain db2', { nodes: 'db2' })).toContain(
    'was not signed for db2',
  );
});

test('it refuses a plan that was signed with another key, or for other nodes', async () => {
  await publish(planText(), '--key', 'other/ops.key');
  expect(await forge()).toContain('the signature does not match the operator key "ops"');
  await publish('steps: [{ name: install, command: id, targets: db1 }]', '--key', 'ops.key');
  expect(await forge({ work: { kind: 'command', command: 'id' }, parameters: {} })).toContain(
    'not valid for web1',
  );
});

test('other nodes cannot read the plan, although they can read its package', async () => {
  const { value } =
    (await operator.client.get(`shared/futurestore/packages/${(await place()).digest}/0`)) ?? {};
  expect(value?.length).toBeGreaterThan(500);
  expect(Buffer.from(value ?? []).toString('latin1')).not.toContain('secret-stage');
});

test('a step whose targets demand no signature gets orders that older relays can read', async () => {
  await operator.relay({ take: kinds, signed: ['command'], keys: { ops: ops.publicKey } });
  const { stdout } = await operator.run(['plan', 'start', 'deploy', 'version=7', '--json']);
  const { run } = JSON.parse(stdout) as { run: string };
  const signedPlanOf = async (order: string): Promise<unknown> => {
    const read = readOrder(
      (await operator.client.get(`nodes/web1/orders/${run}/${order}`))?.value ?? new Uint8Array(),
    );
    return read.ok ? read.value.signedPlan : read.problem;
  };
  expect([await signedPlanOf('install.1'), await signedPlanOf('look.1')]).toMatchObject([
    { step: 'install' },
    undefined,
  ]);
  await operator.relay(demanding());
});

test('publishing again signs only when something has changed or half of the time is over', async () => {
  const key = { name: 'ops', privateKey: ops.privateKey };
  const changeAfter = async (days: number): Promise<unknown> => {
    const context = { ...operator.context, now: () => Date.now() + days * dayMs };
    return (await publishPlans(context, { plan: 'deploy.yaml', key, dryRun: true }))[0]?.change;
  };
  await publishPlans(operator.context, { plan: 'deploy.yaml', key, force: true });
  expect([await changeAfter(14), await changeAfter(16)]).toEqual(['unchanged', 'replaced']);
  expect(await showPublication(operator.context, 'deploy')).toMatchObject({ signature: { key: 'ops' } });
});

// Promise: signed-plans-limit-a-compromised-server
test('a node that has run a newer version refuses the older one, also after a restart', async () => {
  const old = await place();
  await publish(planText('moin'), '--key', 'ops.key');
  const beforeRenewal = await place();
  await publish(planText('moin'), '--key', 'ops.key', '--valid-for', '10d');
  const work = install('moin web 7 secret-stage');
  expect(await forge({ place: old })).toBe('accepted');
  expect(await forge({ work })).toBe('accepted');
  expect(await forge({ work, place: beforeRenewal })).toBe('accepted');
  await operator.relay();
  expect(await forge({ place: old })).toContain('this version of deploy was replaced');
});

test('it refuses a withdrawn plan', async () => {
  const withdrawn = await place();
  expect(await operator.run(['plan', 'withdraw', 'deploy'])).toMatchObject({ code: 0 });
  expect(await forge({ place: withdrawn })).toContain('the plan was withdrawn');
});

test.each<readonly [string, readonly string[], () => Promise<unknown>]>([
  [
    'signed again',
    ['--key', 'ops.key', '--valid-for', '60d'],
    () => operator.run(['plan', 'withdraw', 'deploy']),
  ],
  ['published without a key', [], () => operator.run(['plan', 'withdraw', 'deploy'])],
  [
    'signed again, and pruned',
    ['--key', 'ops.key', '--force'],
    () => {
      write(
        operator.local('kept/kept.yaml'),
        '{ publish: true, steps: [{ name: a, agent: true, targets: web1 }] }',
      );
      return publishPlans(operator.context, { plan: 'kept', prune: true });
    },
  ],
  [
    'partly withdrawn',
    ['--key', 'ops.key'],
    async () => {
      await operator.client.delete(publicationKey('deploy'));
      await operator.run(['plan', 'withdraw', 'deploy']);
    },
  ],
])('withdrawing stops a run in progress whose plan was %s', async (_, options, withdraw) => {
  const go = operator.remote('go');
  rmSync(go, { force: true });
  const wait = write(
    operator.remote('wait'),
    `#!/bin/sh\n${program()} first\nuntil [ -e ${go} ]; do sleep 0.05; done\n`,
    0o755,
  );
  const text = `steps: [{ name: a, command: ${wait}, targets: web1 }, { name: b, command: ${program()} second, targets: web1 }]`;
  await publish(text, '--key', 'ops.key');
  const running = operator.run(['plan', 'start', 'deploy']);
  await expect.poll(noted).toBe('first\n');
  await publish(text, ...options);
  await withdraw();
  write(go, '');
  expect((await running).stdout).toContain('the plan was withdrawn');
  expect(noted()).toBe('first\n');
});

test("a step that uses another step's result is refused, by the servers and by the node", async () => {
  const onward = '  - { name: onward, apply: shop, parameters: { version: $install.output }, targets: web1 }';
  await publish(planText() + onward, '--key', 'ops.key');
  const { stderr } = await operator.run(['plan', 'start', 'deploy', 'version=7']);
  expect(stderr).toContain('cannot cover the result of another step');
  expect(await forge({ work: classOf('shop'), step: 'onward' })).toContain('uses the result of another step');
});

test('an expired signature is refused, by the servers and by the node', async () => {
  const key = { name: 'ops', privateKey: ops.privateKey, validForMs: dayMs };
  await publishPlans(
    { ...operator.context, now: () => Date.now() - 2 * dayMs },
    { plan: 'deploy.yaml', key },
  );
  const { stderr } = await operator.run(['plan', 'start', 'deploy', 'version=7']);
  expect(stderr).toContain('the signature of deploy has expired');
  expect(await forge()).toContain('the signature expired');
});
