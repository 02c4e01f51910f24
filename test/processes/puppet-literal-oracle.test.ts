/**
 * A catalog with a future has the same effect as that catalog with the value written in. Where that is impossible, only the resource
 * that needs the value fails, with advice, and its dependents are skipped.
 *
 * CASES is a regular expression that selects cases by name, such as '^user\.groups'.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { publicModules, type Edition } from '../support/public-modules.ts';
import { puppetVersion } from '../support/puppet-agents.ts';
import { futureOf, lastResource, secretWord, type Case, type Form } from './literal-oracle/cases.ts';
import { missingForOracle, Oracle, waitingMessage } from './literal-oracle/oracle.ts';
import { usesOfAnAddress, usesOfAPassword, type Group } from './literal-oracle/uses.ts';
import { judge, literalProblem, owns, type Recording, type Timing, type Verdict } from './literal-oracle/verdict.ts';

// The current modules need Puppet 8.
const edition: Edition = puppetVersion?.startsWith('7.') ? 'Debian' : 'current';
const modules = publicModules(edition, [
  ...'apache concat firewall haproxy inifile mysql postgresql stdlib'.split(' '),
  ...'cron_core host_core mount_core sshkeys_core'.split(' '),
  ...(edition === 'current' ? ['nginx', 'systemd'] : ['translate']),
]);
const missing = missingForOracle() ?? modules.missing;
if (missing !== undefined) console.warn(`SKIPPED: comparing futures with literal values needs ${missing}`);

const selected = new RegExp(process.env['CASES'] ?? '');
const timings: readonly Timing[] = ['present', 'late', 'rejected'];
const print = (text: string): void => void process.stdout.write(`${text}\n`);

let oracle: Oracle;

/** `mayFail`: the forms to try, each with the names of the cases that may fail clearly. All others must work. */
const compare = (title: string, load: () => Promise<Group>, mayFail: Partial<Record<Form, RegExp>>): void => {
  describe(title, () => {
    let common: string;
    let cases: readonly Case[];
    let literal: Recording;

    beforeAll(async () => {
      const group = await load();
      common = group.common;
      cases = group.cases.filter(({ name }) => selected.test(name));
      literal = await oracle.withLiterals(common, cases);
    }, 900_000);

    test('each case works with its literal value', () => {
      const problems = cases.flatMap((one) => {
        const problem = literalProblem(one, literal);
        return problem === undefined ? [] : [`${one.name}: ${problem.slice(0, 300)}`];
      });
      const others = literal.resources.filter(({ failed, ref }) => failed && !cases.some((one) => owns(one, ref))).map(({ ref, messages }) => `${ref}: ${messages.join().slice(0, 200)}`);
      expect([...problems, ...others].join('\n')).toBe('');
    });

    const trials = (Object.keys(mayFail) as Form[]).flatMap((form) =>
      (form === 'secret' ? (['late'] as const) : timings).map((timing) => [form, timing] as const),
    );
    test.for(trials)('%s, %s', { timeout: 900_000 }, async ([form, timing]) => {
      const tried = cases.filter((one) => one.value === undefined || futureOf(one, form, '') !== undefined);
      const trial = await oracle.withFutures(common, tried, form, timing);
      const verdicts = tried.map((one) => ({ one, ...judge(one, literal, trial) }));
      const count = (kind: Verdict['kind']): number =>
        verdicts.filter((verdict) => verdict.kind === kind && trial.futures.has(verdict.one)).length;
      print(`${title}, ${form}, ${timing}: ${count('works')} work, ${count('fails clearly')} fail clearly, ${count('wrong')} are wrong`);

      const problems = verdicts.flatMap((verdict) =>
        verdict.kind === 'works' || (verdict.kind === 'fails clearly' && mayFail[form]?.test(verdict.one.name))
          ? []
          : [`${verdict.one.name}: ${verdict.kind}: ${verdict.reason.slice(0, 600)}`],
      );
      const { log, resources } = trial.run;
      for (const { ref, failed, messages } of resources)
        if (failed && !tried.some((one) => owns(one, ref))) problems.push(`${ref} failed too: ${messages.join()}`);
      if (form === 'secret')
        problems.push(...log.filter((line) => line.includes(secretWord)).map((line) => `the log has the secret: ${line}`));
      const firstWait = log.findIndex((line) => line.includes(waitingMessage));
      if (firstWait >= 0 && firstWait < log.indexOf(`Notice: ${lastResource}`)) problems.push('Puppet did not wait last');
      expect(problems.join('\n')).toBe('');
    });
  });
};

describe.skipIf(missing)(`Puppet ${puppetVersion} with ${edition} modules`, () => {
  beforeAll(async () => {
    oracle = await Oracle.start(modules);
  });
  afterAll(() => oracle?.close());

  const parameters = async (): Promise<Group> => {
    const { cases, untested } = await oracle.parameters();
    print(`${untested.length} parameters are not tested: ${untested.join(' ')}`);
    return { common: '', cases };
  };
  const none = /^$/;
  compare('parameters', parameters, { await: none, placeholder: none, secret: none });
  compare('uses of an address', async () => usesOfAnAddress(edition), { await: none, placeholder: none });
  compare('uses of a password', async () => usesOfAPassword(edition), { await: none, secret: none });
});
