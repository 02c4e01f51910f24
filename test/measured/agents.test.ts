import { describe, expect, test } from 'vitest';
import { runAgents } from '../agents/run.ts';

describe('hundreds of agents with certificates of their own', () => {
  // `npm run bench -- agents` does the same with ten thousand agents, and checks what each costs a server.
  test('get exactly the values that they may see, while servers are killed and some agents lose their rights', async ({
    signal,
  }) => {
    const { rows, violations, directory } = await runAgents({
      agents: 240,
      processes: 1,
      roundMs: 1_500,
      settleMs: 200,
      log: () => undefined,
      signal,
    });
    console.log(rows.map(([name, text]) => `${name.padEnd(16)} ${text}`).join('\n'));
    expect(violations, `the servers' files are in ${directory ?? 'no place'}`).toEqual([]);
    expect(rows.map(([name]) => name)).toEqual(
      expect.arrayContaining([
        'values',
        'foreign keys',
        'a follower killed',
        'the leader killed',
        'revoked',
        'asleep',
      ]),
    );
  });
});
