/** A claim, a note or a snooze lasts as long as its incident, and covers only what its author saw. */
import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { noteActionsFor } from '../../src/dashboard/page/state/note-actions.ts';
import { noteKey } from '../../src/dashboard/server/history/records.ts';
import { incidentIdOf } from '../../src/dashboard/server/incidents/incidents.ts';
import { incidentView, occurrencesOfLastWeek } from '../../src/dashboard/server/views/incidents.ts';
import { viewerView } from '../../src/dashboard/server/views/viewer.ts';
import { future, nowMs } from './support/fake-facts.ts';
import { IncidentSite } from './support/incident-site.ts';

const minuteMs = 60_000;
const key = 'nodes/db1/out/url';

let site: IncidentSite;
beforeEach(() => {
  site = new IncidentSite();
});

const shown = (): readonly string[] =>
  site.rows.map(({ what, notes }) => [what, ...notes.map(({ text }) => text)].join(': '));
const recordedNotes = (): readonly (readonly string[])[] =>
  occurrencesOfLastWeek(site.snapshot).map(({ said }) => said);
const fail = (node: string): void =>
  site.facts.addRun(node, `r${site.facts.nowMs}`, { outcome: 'failed', cause: 'no space' }, site.facts.nowMs);
const expire = (): unknown => site.facts.states.set(key, future(key, 'db1', { state: 'expired' }));
const setServers = (secondRole: 'follower' | 'unreachable'): void => {
  const members = ['leader', secondRole].map((role, index) => ({
    id: index + 1,
    name: `s${index + 1}`,
    role,
    lag: 0,
  }));
  site.facts.status = { members } as unknown as typeof site.facts.status;
  site.facts.troubleSince.set('server 2', site.facts.nowMs);
};

interface Cause {
  start(): void;
  fix(): void;
  /** What a restart of all servers does to it. */
  onServersRestart?(): void;
}

const publish = (): unknown => site.facts.states.set(key, future(key, 'db1', { state: 'resolved' }));
const causes: Readonly<Record<string, Cause>> = {
  'an offline node': {
    start: () => site.disconnect('db1'),
    fix: () => site.connect('db1'),
    onServersRestart: () => site.disconnect('db1'),
  },
  'an offline node that has declared the key': {
    start: () => {
      site.disconnect('db1');
      const lost = {
        producerGoneSinceMs: site.facts.nowMs,
        producerLostAtMs: site.facts.nowMs + 10 * minuteMs,
      };
      site.facts.states.set(key, future(key, 'db1', lost));
    },
    fix: () => {
      site.connect('db1');
      publish();
    },
    onServersRestart() {
      this.start();
    },
  },
  'an expired value': { start: expire, fix: publish },
  'a failed Puppet run': {
    start: () => {
      expire();
      fail('db1');
    },
    fix: () => {
      publish();
      site.facts.addRun('db1', 'good', { outcome: 'changed' }, site.facts.nowMs);
    },
  },
  'a server that is down': { start: () => setServers('unreachable'), fix: () => setServers('follower') },
};

const anyEvent = fc.record({
  kind: fc.constantFrom('dashboard restarts', 'servers restart', 'all restart', 'waiters move', 'new wait'),
  downMs: fc.constantFrom(0, 20_000, 10 * minuteMs),
  /** Until the waiters have reconnected. */
  backoffMs: fc.constantFrom(0, 10_000, minuteMs),
});

test.each(Object.entries(causes))(
  'the notes on %s survive any order of restarts and new waits',
  async (_, cause) => {
    const events = fc.array(anyEvent, { maxLength: 6 });
    const survives = fc.asyncProperty(events, fc.boolean(), async (all, isEndObserved) => {
      site = new IncidentSite();
      site.connect('db1');
      const waiters = ['web0'];
      site.addAwait('web0', key);
      cause.start();
      await site.pass(10_000);
      const [claimed] = site.rows;
      await site.snooze(claimed);
      const snoozedAtMs = site.facts.nowMs;
      let hasGap = false;

      for (const { kind, downMs, backoffMs } of all) {
        const haveServersRestarted = kind === 'servers restart' || kind === 'all restart';
        if (kind === 'servers restart') await site.pass(downMs, false);
        if (kind === 'dashboard restarts' || kind === 'all restart') site.restartDashboard(downMs);
        hasGap ||= kind === 'dashboard restarts' || kind === 'all restart';
        if (haveServersRestarted) cause.onServersRestart?.();
        if (haveServersRestarted || kind === 'waiters move') {
          site.endAwaits();
          await site.pass(backoffMs);
          for (const waiter of waiters) site.addAwait(waiter, key);
        }
        if (kind === 'new wait') site.addAwait(`web${waiters.push(`web${waiters.length}`) - 1}`, key);
        await site.pass(10_000);
        expect(site.rows).toMatchObject([{ id: claimed?.id, notes: [{ isOnIt: true, text: 'new disk' }] }]);
        if (!hasGap || (site.snapshot.incidents[0]?.sinceMs ?? 0) <= snoozedAtMs)
          expect(site.view.snoozed).toBe(1);
      }

      await site.pass(20_000);
      cause.fix();
      if (!isEndObserved) site.restartDashboard(minuteMs);
      await site.pass(minuteMs);
      expect(recordedNotes()[0]).toEqual(['ann: new disk']);

      site.restartDashboard(60 * minuteMs);
      cause.start();
      site.endAwaits();
      site.addAwait('web0', key);
      await site.pass(30_000);
      expect(site.rows).toMatchObject([{ id: claimed?.id, notes: [] }]);
    });
    await fc.assert(survives, { seed: 1, numRuns: 40 });
  },
);

test.each(['an offline node', 'a server that is down'])(
  '%s is not snoozed in a later outage if no dashboard ran in between',
  async (name) => {
    causes[name]?.start();
    await site.pass(20_000);
    await site.snooze(site.rows[0]);
    causes[name]?.fix();
    site.restartDashboard(60 * minuteMs);
    causes[name]?.start();
    const sinceMs = site.facts.nowMs;
    await site.pass(20_000);
    expect(site.view).toMatchObject({
      snoozed: 0,
      incidents: { rows: [{ sinceMs, notes: [{ snoozeEndedBy: 'gap' }] }] },
    });
    await site.snooze(site.rows[0]);
    expect(site.view.snoozed).toBe(1);
  },
);

test('an incident keeps its start when its waiters move to another server', async () => {
  expire();
  site.addAwait('web1', key);
  await site.pass(minuteMs);
  site.endAwaits();
  site.addAwait('web1', key);
  await site.pass(5000);
  expect(site.rows).toMatchObject([{ sinceMs: nowMs }]);
});

test('the next problem of a node has its own start, even if it follows at once', async () => {
  site.connect('db1');
  site.facts.states.set(key, future(key, 'db1', { state: 'rejected' }));
  site.addAwait('web1', key);
  await site.pass(minuteMs);
  site.endAwaits();
  expire();
  site.addAwait('web1', key);
  const sinceMs = site.facts.nowMs;
  await site.pass(6000);
  expect(site.rows).toMatchObject([{ sinceMs }]);
});

describe('an offline node', () => {
  beforeEach(() => site.disconnect('db1'));

  test('keeps its claim when a client starts to wait for it, but is no longer snoozed', async () => {
    await site.snooze(site.rows[0]);
    site.addAwait('web1', key);
    await site.pass(10_000);
    expect(shown()).toEqual(['db1 is offline: new disk']);
    expect(site.view).toMatchObject({
      snoozed: 0,
      incidents: { rows: [{ notes: [{ snoozeEndedBy: 'worsening' }] }] },
    });
  });

  test('does not pass its snooze and its claim to the next one', async () => {
    await site.snooze(site.rows[0]);
    site.disconnect('db2');
    expect(shown()).toEqual(['db2 is offline', 'db1 is offline: new disk']);
    expect(site.view.snoozed).toBe(1);
  });

  test('is not snoozed in its next outage', async () => {
    await site.snooze(site.rows[0]);
    site.connect('db1');
    await site.pass(10_000);
    site.disconnect('db1');
    expect(shown()).toEqual(['db1 is offline']);
  });

  test('is not snoozed after a Puppet run that no dashboard has seen', async () => {
    await site.snooze(site.rows[0]);
    site.restartDashboard(minuteMs);
    site.facts.addRun('db1', 'r1', { outcome: 'changed' }, site.facts.nowMs);
    expect(shown()).toEqual(['db1 is offline']);
  });

  test('has the note that release 0.5 stored for all offline nodes, until its author removes it', async () => {
    site.store(noteKey(incidentIdOf('failure away'), 'ann'), { isOnIt: true, text: 'old' });
    await site.pass(5000);
    site.disconnect('db2');
    expect(shown()).toEqual(['db1 is offline: old', 'db2 is offline']);
    await site.removeNote(site.rows[0]);
    expect(shown()).toEqual(['db1 is offline', 'db2 is offline']);
  });
});

describe('500 of 5,000 nodes that go offline together', () => {
  const nodes = Array.from({ length: 5000 }, (_, index) => `web${index + 1}`);
  beforeEach(() => {
    site.connect(...nodes);
    site.disconnect(...nodes.slice(0, 500));
  });

  test('are one row, and leave no record from which notifications would be sent', async () => {
    await site.pass(20_000);
    expect(site.rows).toMatchObject([
      { what: 'web1–web500 are offline', effect: 'No client is waiting for them.' },
    ]);
    expect(viewerView(site.snapshot, 'agents:ann', site.rights).incidents).toBe(1);
    expect(site.stored.size).toBe(0);
  });

  test('are one row if a client waits for them', async () => {
    for (const node of nodes.slice(0, 500)) site.addAwait('lb1', `nodes/${node}/out/url`);
    site.restartDashboard(10_000);
    expect(site.rows).toMatchObject([
      { what: 'web1–web500 are offline', weight: 'bad', effect: 'lb1 is waiting for their values.' },
    ]);
  });

  test('are snoozed at once, each with a note of its own', async () => {
    const [group] = site.rows;
    await site.snooze(group);
    site.disconnect('web501');
    expect(shown()).toEqual(['web501 is offline', 'web1–web500 are offline: new disk']);
    expect(group && incidentView(site.snapshot, group.address).present?.notes).toHaveLength(1);
    site.addAwait('lb1', 'nodes/web7/out/url');
    await site.pass(10_000);
    expect(shown()[0]).toBe('web7 is offline: new disk');
    await site.removeNote(site.rows.at(-1));
    expect(site.facts.history.notes.size).toBe(1);
  });
});

describe('a failure that spreads', () => {
  beforeEach(() => fail('web1'));

  test('ends the snooze, and is not claimed for the further nodes', async () => {
    await site.snooze(site.rows[0]);
    fail('web2');
    expect(site.view).toMatchObject({ snoozed: 0, incidents: { rows: [{ notes: [{ excludes: 'web2' }] }] } });
    await site.snooze(site.rows[0]);
    expect(site.view.snoozed).toBe(1);
  });

  test('cannot be snoozed from a dialog that was opened before', async () => {
    const [seen] = site.rows;
    fail('web2');
    await expect(site.snooze(seen)).rejects.toThrow('affects more nodes now');
  });
});

describe('a note', () => {
  beforeEach(() => fail('web1'));

  test('that is too long is refused with the limit', async () => {
    await expect(site.claim(site.rows[0], { text: 'x'.repeat(529) })).rejects.toThrow(
      'The note has 529 characters, and the limit is 500.',
    );
    expect(site.stored.size).toBe(0);
    await site.claim(site.rows[0], { text: '💾'.repeat(500) });
    expect(site.rows[0]?.notes[0]?.text).toBe('💾'.repeat(500));
  });

  test.each([
    ['', 'Add a note'],
    ['new disk', 'Edit my note'],
  ])('can be written after claiming with %j, and keeps the claim and the snooze', async (text, label) => {
    await site.claim(site.rows[0], { text, forMs: minuteMs });
    expect(site.rows.map((row) => noteActionsFor(row, 'ann')[0])).toMatchObject([
      { label, request: { isOnIt: true, text }, snoozedUntilMs: nowMs + minuteMs },
    ]);
  });
});
