/** One property: when a trouble has ended, each running reader has what a new one would have, or has ended with the reason. */
import * as fc from 'fast-check';
import { test } from 'vitest';
import type { TestContext } from 'vitest';
import { textOf, type Mirror } from '../../../src/client/index.ts';
import { ask, eventually } from '../../relay/support/site.ts';
import { token, tokenKey, tokenRealm } from '../../store/gateway/token-issuer.ts';
import { seedOr, shortOrLong } from '../../support/length.ts';
import { Rig, toDirectory, ways, type RunningSync } from './rig.ts';

type Way = (typeof ways)[number];
type Values = Record<string, string>;

const reading = { allow: ['get', 'await', 'subscribe'], on: 'shared/**' };
const rights = {
  all: [reading],
  noSecrets: [{ ...reading, sensitive: false }],
  otherSecret: [
    { ...reading, sensitive: false },
    { ...reading, on: 'shared/other' },
  ],
  thisSecret: [
    { ...reading, sensitive: false },
    { ...reading, on: 'shared/secret' },
  ],
  getOnly: [
    { ...reading, sensitive: false },
    { allow: ['get'], on: 'shared/secret' },
  ],
  awaitOnly: [
    { ...reading, sensitive: false },
    { allow: ['await'], on: 'shared/secret' },
  ],
  none: [{ ...reading, on: 'elsewhere/**' }],
};

/** A site whose readers have a token, and rights of their own. */
const startSite = async (context: TestContext, way: Way) => {
  const rig = await Rig.start(context, way);
  const { key, jwk } = await tokenKey();
  const { realms, policies, bindings } = rig.site.policies;
  const grant = async (name: keyof typeof rights): Promise<void> => {
    const document = {
      realms: { ...realms, ci: tokenRealm([jwk]) },
      policies: { ...policies, reader: rights[name] },
      bindings: [...bindings, { realm: 'ci', policies: ['reader'] }],
    };
    await rig.writer.applyPolicies(Buffer.from(JSON.stringify(document)));
  };
  await grant('all');
  const credential = { ageMs: 0 };
  const noCertificate: object = { cert: undefined, key: undefined };
  rig.credentials = {
    ...noCertificate,
    // Each refused attempt costs a TLS handshake.
    reconnectPauseMs: 2_000,
    token: () => token({ key, nowMs: Date.now() - credential.ageMs }),
  };
  if (way === 'relay') await rig.site.stopRelay().then(() => rig.startRelay());
  const values: Values = {};
  let changes = 0;
  const change = async (name: string): Promise<void> => {
    const value = `v${(changes += 1)}`;
    if (name === 'passing' && name in values) {
      await rig.writer.delete('shared/passing');
      delete values['passing'];
      return;
    }
    await rig.writer.resolve(`shared/${name}`, value, { supersede: true, sensitive: name === 'secret' });
    values[name] = value;
  };
  await change('secret');
  const relay = (path: string, body?: object) => ask(rig.path('relay.sock'), `/v1/${path}`, { body });
  return { rig, grant, credential, values, change, relay };
};

const watched = ({ stdout }: RunningSync): Values => {
  const values = new Map<string, string>();
  for (const line of stdout.split('\n').slice(0, -1)) {
    const { kind, key = '', value = 'hidden' } = JSON.parse(line) as Values;
    if (kind === 'reset') values.clear();
    if (kind === 'deleted') values.delete(key.slice('shared/'.length));
    if (kind === 'future') values.set(key.slice('shared/'.length), value);
  }
  return Object.fromEntries(values);
};

const mirrored = ({ state }: Mirror): Values | undefined =>
  state?.isCurrent === true
    ? Object.fromEntries(
        [...state.values].map(([key, future]) => [
          key.slice('shared/'.length),
          future.value === undefined ? 'hidden' : textOf(future),
        ]),
      )
    : undefined;

const troubles = [
  'withheld',
  'granted while offline',
  'denied',
  'expired token',
  'outage',
  'long absence',
] as const;

const story = fc.record({
  order: fc.shuffledSubarray([...troubles], { minLength: troubles.length }),
  changes: fc.array(fc.subarray(['plain', 'passing']), { minLength: troubles.length }),
  strict: fc.constantFrom('noSecrets', 'otherSecret'),
  lenient: fc.constantFrom('all', 'thisSecret'),
});
/** Each story has two troubles in a row, and together they have all. */
const stories = (await fc.sample(story, { seed: seedOr(1), numRuns: shortOrLong(1, 10) }))
  .flatMap((one) =>
    [0, 2, 4].map((at) => ({ ...one, order: one.order.slice(at, at + 2), changes: one.changes.slice(at) })),
  )
  .flatMap((one) => ways.map((way) => ({ ...one, way })));

// Promise: recovery-of-readers
test.concurrent.for(stories)(
  'readers recover by themselves: $order with a $way',
  async ({ way, order, changes, strict, lenient }, context) => {
    const { expect } = context;
    const { rig, grant, credential, values, change, relay } = await startSite(context, way);
    const { site } = rig;
    const client = site.connect(rig.credentials);
    const startSync = (): RunningSync => rig.sync(...toDirectory);
    const startWatch = (): RunningSync => rig.command('watch', 'shared/**', '--json');
    let [sync, watch, mirror] = [startSync(), startWatch(), client.mirror('shared/**')];

    const expectNotices = async (reason: RegExp): Promise<void> => {
      await expect.poll(() => mirrored(mirror)).toBeUndefined();
      for (const command of [sync, watch]) await expect.poll(() => command.stderr).toMatch(reason);
    };
    const expireToken = async (): Promise<void> => {
      credential.ageMs = 3_600_000;
      // Otherwise only the next heartbeat would end the connections.
      await site.away().then(() => site.back());
    };
    const withhold = async (): Promise<void> => {
      await grant(strict);
      await expect.poll(() => mirrored(mirror)).toEqual({ ...values, secret: 'hidden' });
      await sync.said('until shared/secret is readable');
    };
    const begin: Record<(typeof troubles)[number], () => Promise<unknown>> = {
      withheld: withhold,
      'granted while offline': () => withhold().then(expireToken),
      denied: async () => {
        await grant('none');
        await expectNotices(/may not subscribe/);
        await expect(mirror.next()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
      },
      'expired token': () => expireToken().then(() => expectNotices(/expired/)),
      outage: async () => {
        await site.away();
        await expectNotices(/may be outdated|is not current/);
        await site.back();
      },
      'long absence': async () => {
        await expireToken();
        await rig.writer.clock();
        site.passes(8 * 86_400_000);
      },
    };
    const expectRecovered = async (message: string): Promise<void> => {
      if (way === 'relay') {
        await relay('prefetch', { keys: ['shared/secret'] });
        await expect
          .poll(async () => (await relay('await', { any_of: [['shared/secret']] })).body, { message })
          .toMatchObject({ futures: [{ value: values['secret'] }] });
      }
      for (const { code, stderr } of [sync, watch])
        if (code !== undefined) expect(`${code} ${stderr}`).toMatch(/^[1-9][^]*(may not subscribe|expired)/);
      if (sync.code !== undefined) sync = startSync();
      if (watch.code !== undefined) watch = startWatch();
      await change('latest');
      await expect
        .poll(() => [mirrored(mirror), rig.files(), watched(watch)], { message })
        .toEqual([values, values, { ...values, secret: 'hidden' }]);
      for (const command of [sync, watch]) {
        if (/may be outdated|is not current/.test(command.stderr))
          await command.said('the connection is back');
        command.stderr = '';
      }
    };

    await expectRecovered('at the start');
    for (const [at, trouble] of order.entries()) {
      await begin[trouble]();
      // The secret stays as it is, because a change would send it again.
      for (const name of changes[at] ?? []) await change(name);
      await grant(lenient);
      credential.ageMs = 0;
      if (trouble === 'denied') mirror = client.mirror('shared/**');
      await expectRecovered(`after ${order.slice(0, at + 1).join(', ')}`);
    }
  },
);

// Promise: relay-cache
test.concurrent.for(['get', 'pattern await', 'sync', 'refused sync'])(
  'in an outage, a relay does not serve a secret that was denied to a %s',
  async (request, context) => {
    const { rig, grant, change, relay } = await startSite(context, 'relay');
    const statusOf = async (name: string, timeoutMs = 30_000): Promise<number> =>
      (await relay(`futures/shared/${name}?timeout_ms=${timeoutMs}`)).status;
    await change('plain');
    context.expect([await statusOf('secret'), await statusOf('plain')]).toEqual([200, 200]);
    if (request === 'get')
      context
        .expect((await relay('available', { alternatives: [['shared/secret']] })).body)
        .toMatchObject({ available: [0] });
    await grant(request === 'refused sync' ? 'none' : 'noSecrets');
    if (request === 'get') await statusOf('secret');
    else if (request === 'pattern await') await relay('await', { pattern: 'shared/*', at_least: 1 });
    else await rig.once(...toDirectory);
    await rig.site.away();
    await eventually('the cache is used', async () => (await statusOf('plain')) === 200);
    context.expect(await statusOf('secret', 50)).toBe(503);
  },
);

// Promise: relay-cache
test.concurrent.for([
  { verb: 'get', pattern: 'shared/**', isReplaced: false },
  { verb: 'get', pattern: 'shared/**', isReplaced: true },
  { verb: 'get', pattern: 'shared/secret', isReplaced: false },
  { verb: 'await', pattern: 'shared/**', isReplaced: false },
] as const)(
  'in an outage, a relay serves a secret that only a subscription lacked, unless it was replaced: %o',
  async ({ verb, pattern, isReplaced }, context) => {
    const { rig, grant, change, relay } = await startSite(context, 'relay');
    const read = async (name: string, timeoutMs = 30_000): Promise<number> => {
      const key = `shared/${name}`;
      const reply =
        verb === 'get'
          ? relay(`futures/${key}?timeout_ms=${timeoutMs}`)
          : relay('await', { keys: [key], timeout_ms: timeoutMs });
      return (await reply).status;
    };
    await change('plain');
    await grant(`${verb}Only`);
    context.expect([await read('secret'), await read('plain')]).toEqual([200, 200]);
    if (isReplaced) await change('secret');
    context.expect((await rig.once(pattern, '--directory', 'live')).code).toBe(5);
    await rig.site.away();
    await eventually('the cache is used', async () => (await read('plain')) === 200);
    context.expect(await read('secret', 50)).toBe(isReplaced ? 503 : 200);
  },
);
