/** Cases that are too expensive for test/processes/puppet-outcomes.test.ts, which runs a real Puppet. */
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { puppetOutcome } from '../../src/relay/orders/puppet-outcome.ts';
import type { FinishedPuppetRun } from '../../src/relay/orders/puppet-outcome.ts';

type Ordered = FinishedPuppetRun['ordered'];

const outcomeOf = (ending: Partial<FinishedPuppetRun>, ordered: Partial<Ordered> = {}) =>
  puppetOutcome({
    exitCode: 0,
    report: undefined,
    output: '',
    ordered: { exitCodeTells: true, noop: false, tags: [], ...ordered },
    ...ending,
  });

interface Event {
  readonly status: 'success' | 'failure' | 'noop';
  readonly message: string;
}

/** With a file for each event. */
const reportOf = (fields: object, events: readonly Event[] = []): object => ({
  logs: [{ level: 'err', message: 'status: failed' }],
  ...fields,
  resource_statuses: Object.fromEntries(
    events.map((event, index) => {
      const resource = `File[/${index}]`;
      return [resource, { title: `/${index}`, resource, events: [{ property: 'ensure', ...event }] }];
    }),
  ),
  corrective_change: false,
});

/** As Puppet writes it. */
const yamlOf = (...report: Parameters<typeof reportOf>): string =>
  `--- !ruby/object:Puppet::Transaction::Report\n${stringify(reportOf(...report), { indentSeq: false })}`;

const pending = { status: 'noop', message: "current_value 'absent', should be 'file' (noop)" } as const;
const deadlock = { status: 'failure', message: 'these wait for each other: a, b' } as const;

test('an error has the reasons that Puppet lists below it', () => {
  const output = `Error: Evaluation Error: Error while evaluating a Resource Statement, Class[Shop]:
  has no parameter named 'verison'
  expects a value for parameter 'version' (line: 1, column: 1) on node web1
Notice: done
`;
  expect(outcomeOf({ exitCode: 1, output }).cause).toBe(
    "Evaluation Error: Error while evaluating a Resource Statement, Class[Shop]: has no parameter named 'verison'; expects a value for parameter 'version' (line: 1, column: 1) on node web1",
  );
});

test('a failed postrun_command fails the order', () => {
  const output = "Error: Could not run command from postrun_command: Execution of '/bin/false' returned 1:";
  const ending = { report: yamlOf({ status: 'changed', transaction_completed: true }), output };
  expect(outcomeOf(ending, { exitCodeTells: false })).toEqual({
    outcome: 'failed',
    cause: output.slice('Error: '.length),
  });
});

test('the report takes precedence over the exit code', () => {
  const of = (fields: object, output = '', events: readonly Event[] = []) =>
    outcomeOf({ report: yamlOf(fields, events), output });
  expect(of({ status: 'changed', transaction_completed: true })).toEqual({ outcome: 'changed' });
  expect(of({ status: 'unchanged' })).toEqual({ outcome: 'unchanged' });
  expect(of({ status: 'unchanged', cached_catalog_status: 'explicitly_requested' })).toEqual({
    outcome: 'failed',
    cause: 'the Puppet agent is set to use_cached_catalog, and applied its cached catalog',
  });
  expect(of({ status: 'failed', transaction_completed: false }, 'Error: no catalog')).toEqual({
    outcome: 'failed',
    cause: 'no catalog',
  });
  expect(of({ status: 'failed', transaction_completed: false }, 'Error: ended', [deadlock])).toEqual({
    outcome: 'stuck',
    cause: 'the Puppet run did not complete: File[/0]/ensure: these wait for each other: a, b',
  });
  expect(of({ status: 'failed' }, '', [deadlock, { status: 'failure', message: 'b' }])).toMatchObject({
    cause: 'File[/0]/ensure: these wait for each other: a, b (and 1 more)',
  });
});

test('a site can have its reports in JSON', () => {
  const report = JSON.stringify(reportOf({ status: 'unchanged', noop_pending: true }, [pending, pending]));
  expect(outcomeOf({ report })).toEqual({
    outcome: 'failed',
    cause:
      "a resource is set to noop, so these changes were not applied: File[/0]/ensure: current_value 'absent', should be 'file' (and 1 more)",
  });
  expect(outcomeOf({ report }, { noop: true })).toEqual({
    outcome: 'changed',
    cause: "would change: File[/0]/ensure: current_value 'absent', should be 'file' (and 1 more)",
  });
});

test('a run in another environment than the ordered one has failed', () => {
  const report = yamlOf({ status: 'changed', environment: 'production' });
  expect(outcomeOf({ report }, { environment: 'production' })).toEqual({ outcome: 'changed' });
  expect(outcomeOf({ report }, { environment: 'test' })).toEqual({
    outcome: 'failed',
    cause: 'the Puppet run used the environment production instead of test',
  });
});

test('a class fails if the node applies none of it', () => {
  const values = [
    ['total', 'Total', 8],
    ['skipped', 'Skipped', 8],
  ];
  const report = yamlOf({ status: 'unchanged', metrics: { resources: { name: 'resources', values } } });
  expect(outcomeOf({ report })).toMatchObject({ outcome: 'failed' });
  expect(outcomeOf({ report }, { tags: ['shop'] })).toEqual({
    outcome: 'unchanged',
    cause: 'nothing on this node has the tag shop',
  });
});

test('without a report, the exit code and the output decide', () => {
  const of = (exitCode: number | null, output = '', ordered: Partial<Ordered> = {}) =>
    outcomeOf({ exitCode, output }, ordered);
  expect([of(0), of(2)]).toEqual([{ outcome: 'unchanged' }, { outcome: 'changed' }]);
  for (const ordered of [{ exitCodeTells: false }, { noop: true }])
    expect(of(0, '', ordered)).toEqual({
      outcome: 'failed',
      cause: 'Puppet exited with code 0 and wrote no report',
    });
  expect(of(null)).toEqual({ outcome: 'failed', cause: 'Puppet was killed and wrote no report' });
  expect(of(1, 'Error: Facter: Permission denied\nError: Evaluation Error: x\n')).toEqual({
    outcome: 'failed',
    cause: 'Evaluation Error: x',
  });
  expect(of(1, 'Error: Facter: Permission denied\n')).toMatchObject({ cause: 'Facter: Permission denied' });
});

test("a compile error omits the agent's follow-up errors", () => {
  const refusal =
    'Could not retrieve catalog from remote server: Error 500 on SERVER: Server Error: there is no class a on node web1';
  // The last line is a fault of OpenVox 9.0 rc1.
  const output = [
    refusal,
    'Could not retrieve catalog; skipping run',
    "Failed to apply catalog: undefined method 'name' for nil",
  ];
  expect(outcomeOf({ exitCode: 1, output: output.map((line) => `Error: ${line}\n`).join('') })).toMatchObject(
    {
      outcome: 'failed',
      cause: 'the Puppet server failed to compile the catalog: there is no class a',
    },
  );
});

test("an agent that never got the lock is skipped, regardless of the other run's report", () => {
  const output = 'Info: Another puppet instance is already running; --waitforlock flag used, waiting\n';
  const report = yamlOf({ status: 'changed' });
  const skipped = { outcome: 'skipped', cause: 'another Puppet run was in progress' };
  expect(outcomeOf({ exitCode: null, output, report })).toEqual(skipped);
  const begun = `${output}Info: Using environment 'production'\nError: ended\n`;
  expect(outcomeOf({ exitCode: 1, output: begun })).toMatchObject({ outcome: 'failed', cause: 'ended' });
});
