import { beforeEach, describe, expect, test } from 'vitest';
import { ClusterOfOne, alice, bob, bytes, command, op, startMs } from './support/cluster-of-one.ts';

let cluster: ClusterOfOne;
beforeEach(() => {
  cluster = new ClusterOfOne();
});

describe('declare', () => {
  test('makes an absent key pending in generation 1, with its producer, time and revision', () => {
    const { revision, results } = cluster.write(op.declare('k', { deadlineMs: 50 }));
    expect(revision).toBe(1);
    expect(results).toEqual([{ generation: 1, state: 'pending', revision: 1, unchanged: false }]);
    expect(cluster.store.get('k')).toEqual({
      key: 'k',
      generation: 1,
      state: 'pending',
      revision: 1,
      contentType: '',
      sensitive: false,
      producer: alice,
      changedAtMs: startMs,
      deadlineAtMs: startMs + 50,
    });
  });

  test('leaves an existing future unchanged, and returns its state', () => {
    cluster.write(op.resolve('k', 'v'));
    const { revision, results } = cluster.write(op.declare('k'), 2);
    expect(revision).toBe(1);
    expect(results).toEqual([{ generation: 1, state: 'resolved', revision: 1, unchanged: true }]);
  });

  test('with renew opens the next generation of a settled or expired future, but not of a pending one', () => {
    cluster.write(op.resolve('k', 'v', { ttlMs: 100 }));
    cluster.write(op.declare('k', { renew: true }));
    expect(cluster.state('k')).toBe('pending 2');
    expect(cluster.store.get('k')).not.toHaveProperty('value');
    expect(cluster.write(op.declare('k', { renew: true })).results[0]?.unchanged).toBe(true);
    cluster.write(op.reject('k', 'NO'));
    cluster.write(op.declare('k', { renew: true }));
    expect(cluster.state('k')).toBe('pending 3');
    cluster.write(op.resolve('k', 'v', { ttlMs: 100 }));
    cluster.later(100);
    cluster.write(op.declare('k', { renew: true }));
    expect(cluster.state('k')).toBe('pending 4');
  });

  // Promise: conflicts-refused
  test('lets only the producer set the deadline of a pending future', () => {
    cluster.write(op.declare('k'));
    expect(cluster.write(op.declare('k', { deadlineMs: 5 }), 2).results[0]?.unchanged).toBe(true);
    expect(cluster.write(op.declare('k')).results[0]?.unchanged).toBe(true);
    expect(cluster.write(op.declare('k', { deadlineMs: 5 })).results[0]?.unchanged).toBe(false);
    expect(cluster.store.get('k')?.deadlineAtMs).toBe(startMs + 5);
    expect(cluster.write(op.declare('k', { deadlineMs: 5 })).results[0]?.unchanged).toBe(true);
  });
});

describe('resolve', () => {
  test('settles an absent key without a declaration', () => {
    cluster.write(op.resolve('k', 'v', { ttlMs: 10, sensitive: true }));
    expect(cluster.store.get('k')).toEqual({
      key: 'k',
      generation: 1,
      state: 'resolved',
      revision: 1,
      value: bytes('v'),
      contentType: 'text/plain',
      sensitive: true,
      producer: alice,
      changedAtMs: startMs,
      expiresAtMs: startMs + 10,
    });
  });

  test('by any principal keeps the generation and producer of a pending future, and removes its deadline', () => {
    cluster.write(op.declare('k', { deadlineMs: 50 }));
    cluster.write(op.resolve('k', 'v'), 2);
    expect(cluster.state('k')).toBe('resolved 1');
    expect(cluster.store.get('k')?.producer).toBe(alice);
    expect(cluster.store.get('k')).not.toHaveProperty('deadlineAtMs');
  });

  // Promise: conflicts-refused
  test('opens the next generation of a rejected or expired future', () => {
    cluster.write(op.reject('k', 'NO'));
    cluster.write(op.resolve('k', 'v', { ttlMs: 10 }), 2);
    expect(cluster.state('k')).toBe('resolved 2');
    expect(cluster.store.get('k')?.producer).toBe(bob);
    cluster.later(10);
    cluster.sweep();
    expect(cluster.state('k')).toBe('expired 2');
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.state('k')).toBe('resolved 3');
  });

  test('treats a future whose TTL has passed as expired, even before the log expires it', () => {
    cluster.write(op.resolve('k', 'old', { ttlMs: 10 }));
    cluster.later(9);
    expect(cluster.failure(op.resolve('k', 'new'))).toBe('ALREADY_SETTLED');
    cluster.later(1);
    cluster.write(op.resolve('k', 'new'));
    expect(cluster.state('k')).toBe('resolved 2');
  });

  // Promise: conflicts-refused
  test('fails with ALREADY_SETTLED if a fresh value differs, or only its content type or sensitivity', () => {
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.failure(op.resolve('k', 'w'))).toBe('ALREADY_SETTLED');
    expect(cluster.failure(op.resolve('k', 'v', { contentType: 'text/html' }))).toBe('ALREADY_SETTLED');
    expect(cluster.failure(op.resolve('k', 'v', { sensitive: true }))).toBe('ALREADY_SETTLED');
    expect(cluster.store.revision).toBe(1);
  });

  // Promise: conflicts-refused
  test('with the same value changes nothing, or only extends its TTL', () => {
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.write(op.resolve('k', 'v'), 2)).toEqual({
      revision: 1,
      results: [{ generation: 1, state: 'resolved', revision: 1, unchanged: true }],
    });
    expect(cluster.write(op.resolve('k', 'v', { ttlMs: 10 })).results[0]).toEqual({
      generation: 1,
      state: 'resolved',
      revision: 2,
      unchanged: false,
    });
    expect(cluster.store.get('k')?.expiresAtMs).toBe(startMs + 10);
    expect(cluster.write(op.resolve('k', 'v', { ttlMs: 10 })).results[0]?.unchanged).toBe(true);
  });

  // Promise: conflicts-refused
  test('with supersede replaces a fresh value in the next generation', () => {
    cluster.write(op.resolve('k', 'v', { ttlMs: 10 }));
    expect(cluster.write(op.resolve('k', 'w', { supersede: true })).results[0]?.generation).toBe(2);
    expect(cluster.store.get('k')?.value).toEqual(bytes('w'));
    expect(cluster.store.get('k')).not.toHaveProperty('expiresAtMs');
  });

  test('treats a pending future whose deadline has passed as rejected, and opens the next generation', () => {
    cluster.write(op.declare('k', { deadlineMs: 10 }));
    cluster.later(10);
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.state('k')).toBe('resolved 2');
  });

  // Promise: sensitive-values
  test('never puts a value into an error', () => {
    cluster.write(op.resolve('k', 'secret-one', { sensitive: true }));
    expect(JSON.stringify(cluster.try(op.resolve('k', 'secret-two')))).not.toMatch(/secret/);
  });
});

describe('reject', () => {
  test('settles an absent or pending future with a code and a message', () => {
    cluster.write(op.declare('a'));
    cluster.write([op.reject('a', 'NO'), op.reject('b', 'NEVER', { ttlMs: 10 })]);
    expect(cluster.store.get('a')).toMatchObject({
      state: 'rejected',
      rejection: { code: 'NO', message: 'because' },
    });
    expect(cluster.store.get('b')).toMatchObject({ generation: 1, expiresAtMs: startMs + 10 });
  });

  test('opens the next generation of a rejected future, but of a fresh value only with supersede', () => {
    cluster.write(op.reject('k', 'NO'));
    cluster.write(op.reject('k', 'NO'));
    expect(cluster.state('k')).toBe('rejected 2');
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.failure(op.reject('k', 'NO'))).toBe('ALREADY_SETTLED');
    cluster.write(op.reject('k', 'NO', { supersede: true }));
    expect(cluster.state('k')).toBe('rejected 4');
    expect(cluster.store.get('k')).not.toHaveProperty('value');
  });

  test('with a TTL lets the future expire, which removes its error', () => {
    cluster.write(op.reject('k', 'NO', { ttlMs: 10 }));
    cluster.later(10);
    cluster.sweep();
    expect(cluster.state('k')).toBe('expired 1');
    expect(cluster.store.get('k')).not.toHaveProperty('rejection');
    expect(cluster.store.get('k')?.expiresAtMs).toBe(startMs + 10);
  });
});

describe('delete and touch', () => {
  test('delete removes a key and reports the change, or fails with NOT_FOUND if there is no such key', () => {
    expect(cluster.failure(op.delete('k'))).toBe('NOT_FOUND');
    cluster.write(op.resolve('k', 'v'));
    const { results, changes } = cluster.apply(command(cluster.nextWrite([op.delete('k')])));
    expect(results).toEqual([
      {
        kind: 'written',
        result: {
          revision: 2,
          results: [{ generation: 1, state: 'resolved', revision: 2, unchanged: false }],
        },
      },
    ]);
    expect(changes).toEqual([{ kind: 'deleted', revision: 2, key: 'k' }]);
    expect(cluster.state('k')).toBe('absent');
    expect(cluster.store.keys).toBe(0);
    expect(cluster.failure(op.delete('k'))).toBe('NOT_FOUND');
  });

  test('a deleted key that is declared again gets the next generation', () => {
    cluster.write(op.resolve('k', 'v'));
    cluster.write(op.delete('k'));
    cluster.write(op.declare('k'));
    expect(cluster.state('k')).toBe('pending 2');
    expect(cluster.store.tombstones).toBe(0);
  });

  test('touch starts the TTL again from now, which is a change', () => {
    cluster.write(op.resolve('k', 'v', { ttlMs: 10 }));
    cluster.later(5);
    expect(cluster.write(op.touch('k', 10)).results[0]).toEqual({
      generation: 1,
      state: 'resolved',
      revision: 2,
      unchanged: false,
    });
    expect(cluster.store.get('k')).toMatchObject({
      expiresAtMs: startMs + 15,
      revision: 2,
      value: bytes('v'),
    });
    expect(cluster.write(op.touch('k', 10)).results[0]?.unchanged).toBe(true);
  });

  test('touch fails with NOT_FOUND for an absent key, and with NO_VALUE for a pending or expired future', () => {
    expect(cluster.failure(op.touch('k', 10))).toBe('NOT_FOUND');
    cluster.write(op.declare('k', { deadlineMs: 5 }));
    expect(cluster.failure(op.touch('k', 10))).toBe('NO_VALUE');
    cluster.later(5);
    expect(cluster.failure(op.touch('k', 10))).toBe('NO_VALUE');
    cluster.write(op.resolve('k', 'v', { ttlMs: 10 }));
    cluster.later(10);
    expect(cluster.failure(op.touch('k', 10))).toBe('NO_VALUE');
    cluster.sweep();
    expect(cluster.failure(op.touch('k', 10))).toBe('NO_VALUE');
    cluster.write(op.reject('r', 'NO'));
    expect(cluster.write(op.touch('r', 10)).results[0]?.unchanged).toBe(false);
  });
});

describe('preconditions', () => {
  // Promise: preconditions
  test('if_revision and if_generation require exactly these numbers, and never hold for an absent key', () => {
    cluster.write(op.resolve('k', 'v'));
    const put = (preconditions: object) => op.resolve('k', 'w', { supersede: true, preconditions });
    expect(cluster.failure(put({ ifRevision: 2 }))).toBe('PRECONDITION_FAILED');
    expect(cluster.failure(put({ ifGeneration: 2 }))).toBe('PRECONDITION_FAILED');
    expect(cluster.failure(put({ ifRevision: 1, ifGeneration: 2 }))).toBe('PRECONDITION_FAILED');
    cluster.write(put({ ifRevision: 1, ifGeneration: 1 }));
    expect(cluster.state('k')).toBe('resolved 2');
    cluster.write(op.delete('k'));
    expect(cluster.failure(put({ ifGeneration: 2 }))).toBe('PRECONDITION_FAILED');
    expect(cluster.failure(put({ ifRevision: 3 }))).toBe('PRECONDITION_FAILED');
  });

  // Promise: preconditions
  test('if_absent holds for a key that does not exist or was deleted', () => {
    cluster.write(op.declare('k', { preconditions: { ifAbsent: true } }));
    expect(cluster.failure(op.declare('k', { preconditions: { ifAbsent: true } }))).toBe(
      'PRECONDITION_FAILED',
    );
    cluster.write(op.delete('k'));
    cluster.write(op.declare('k', { preconditions: { ifAbsent: true } }));
    expect(cluster.state('k')).toBe('pending 2');
  });
});

describe('batches', () => {
  // Promise: atomic-batches
  test('have one revision, and later operations see the effects of earlier ones', () => {
    const body = cluster.nextWrite([
      op.declare('a'),
      op.resolve('b', 'v'),
      op.resolve('a', 'w'),
      op.touch('a', 5),
    ]);
    const { changes } = cluster.apply(command(body));
    expect(cluster.store.revision).toBe(1);
    expect(changes.map(({ key, revision }) => [key, revision])).toEqual([
      ['a', 1],
      ['b', 1],
    ]);
    expect(cluster.store.get('a')).toMatchObject({
      generation: 1,
      state: 'resolved',
      expiresAtMs: startMs + 5,
    });
  });

  // Promise: atomic-batches
  test('have no effect if one operation fails, and the error names this operation', () => {
    cluster.write(op.resolve('c', 'v'));
    const digest = cluster.store.list({
      pattern: { text: '**', segments: [{ kind: 'rest' }], literalPrefix: '', exact: false },
      after: '',
      limit: 10,
      bytesMax: 1000,
      values: true,
      nowMs: 0,
    });
    const { results, changes } = cluster.apply(
      command(
        cluster.nextWrite([
          op.declare('a', { tied: true }),
          op.delete('c'),
          op.resolve('b', 'v'),
          op.touch('d', 1),
        ]),
      ),
    );
    expect(results[0]).toMatchObject({ kind: 'failed', failure: { code: 'NOT_FOUND', operation: 3 } });
    expect(changes).toEqual([]);
    expect(cluster.store.revision).toBe(1);
    expect(
      cluster.store.list({
        pattern: { text: '**', segments: [{ kind: 'rest' }], literalPrefix: '', exact: false },
        after: '',
        limit: 10,
        bytesMax: 1000,
        values: true,
        nowMs: 0,
      }),
    ).toEqual(digest);
    expect(cluster.store.tombstones).toBe(0);
    // The declaration that tied a future to the session was rolled back. So closing the session must end it.
    cluster.one({ kind: 'session_close', session: '0'.repeat(31) + '1', principal: alice });
    expect(cluster.store.sessions).toBe(1);
  });

  test('that declare and delete a key use up its generation', () => {
    const { results } = cluster.write([op.declare('k'), op.delete('k')]);
    expect(results.map(({ generation }) => generation)).toEqual([1, 1]);
    cluster.write([op.declare('k'), op.delete('k')]);
    cluster.write(op.declare('k'));
    expect(cluster.state('k')).toBe('pending 3');
  });

  test('check preconditions against the revision of the batch itself', () => {
    cluster.write([
      op.resolve('k', 'v'),
      op.resolve('k', 'w', { supersede: true, preconditions: { ifRevision: 1 } }),
    ]);
    expect(cluster.state('k')).toBe('resolved 2');
  });

  test('that change nothing return the last revision', () => {
    cluster.write(op.resolve('k', 'v'));
    expect(cluster.write([op.declare('k'), op.resolve('k', 'v')]).revision).toBe(1);
  });
});

test('cluster time never goes backwards, even if the clock of a new leader is behind', () => {
  cluster.later(1000);
  cluster.write(op.declare('k'));
  cluster.later(-5000);
  cluster.write(op.declare('l', { deadlineMs: 1 }));
  expect(cluster.store.timeMs).toBe(startMs + 1000);
  expect(cluster.store.get('l')?.deadlineAtMs).toBe(startMs + 1001);
});
