import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { issue, makeCa } from '../support/certificates.ts';
import { eventually, Site } from './support/site.ts';

let site: Site;

beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.close());

describe('the connection to the servers', () => {
  test('is tried again after the servers have refused the relay, with the profile as it is then', async () => {
    const stranger = await issue(await makeCa('another'), { cn: 'web1', client: true });
    let tries = 0;
    const relay = await site.relay({
      makeClient: (options) => {
        tries += 1;
        return site.connect({ ...options, ...(tries === 1 ? stranger : {}) });
      },
    });
    const refused = async (): Promise<unknown> => (await relay.post('/v1/await', { keys: ['nodes/a'] })).body;
    expect(await refused()).toMatchObject({ error: { code: 'UNAUTHENTICATED' } });
    // Writes that are queued now are sent by the next client.
    const queued = await relay.post('/v1/resolve', { key: 'nodes/a', value: 'one', wait: 'queued' });
    expect(queued).toMatchObject({ status: 202 });
    expect((await relay.ask('/v1/status')).body).toMatchObject({
      connected: false,
      last_error: { code: 'UNAUTHENTICATED' },
    });
    await relay.connected();
    expect(await relay.post('/v1/await', { keys: ['nodes/a'] })).toMatchObject({ status: 200 });
    expect(tries).toBe(2);
  });

  test("brings a new member's address to the relay's status", async () => {
    await site.away();
    const { policies } = site;
    const agent = [...(policies.policies['agent'] ?? []), { allow: ['member.change'] }];
    await site.back({ ...policies, policies: { agent } });
    const relay = await site.relay();
    const servers = async (): Promise<string[]> =>
      ((await relay.ask('/v1/status')).body as { servers: string[] }).servers;
    await eventually('the relay knows its server', async () => (await servers()).length === 1);
    const added = { name: 'server-2', peersAddress: '127.0.0.1:1', agentsUrl: 'wss://127.0.0.1:2' };
    await site.connect().addMember(added);
    await eventually('the relay knows the new member', async () =>
      (await servers()).includes(added.agentsUrl),
    );
  });

  test('ends cleanly, and open requests end with it', async () => {
    const relay = await site.relay();
    await relay.connected();
    const waiting = relay.post('/v1/await', { keys: ['nodes/a'] });
    waiting.catch(() => undefined);
    await relay.close();
    await expect(waiting).rejects.toThrow();
    await expect(relay.ask('/v1/status')).rejects.toMatchObject({ code: 'ENOENT' });
  });

  test('is a single one, whatever local programs ask', async () => {
    const relay = await site.relay();
    await relay.connected();
    for (const name of ['a', 'b', 'c'])
      await relay.post('/v1/resolve', { key: `nodes/${name}`, value: name });
    await relay.post('/v1/prefetch', { keys: ['nodes/a', 'nodes/b'] });
    await relay.ask('/v1/futures/nodes/a');
    expect(site.connections).toBe(1);
  });
});
