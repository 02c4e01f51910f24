/**
 * A catalog with a future has the same effect as that catalog with the value written in. Where that is impossible, only the resource
 * that needs the value fails, with advice, and its dependents are skipped.
 *
 * CASES is a regular expression that selects cases by name, such as '^user\.groups'.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { publicModules, type Edition } from '../support/public-modules.ts';
import { puppetVersion } from '../support/puppet-agents.ts';
import {
  futureOf,
  isSecret,
  lastResource,
  secretWord,
  type Case,
  type Form,
} from './literal-oracle/cases.ts';
import { missingForOracle, Oracle, waitingMessage } from './literal-oracle/oracle.ts';
import { usesOfAnAddress, usesOfAPassword, usesOfAToken, type Group } from './literal-oracle/uses.ts';
import {
  firstMoved,
  judge,
  literalProblem,
  owns,
  type Recording,
  type Timing,
  type Verdict,
} from './literal-oracle/verdict.ts';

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
      const others = literal.resources
        .filter(({ failed, ref }) => failed && !cases.some((one) => owns(one, ref)))
        .map(({ ref, messages }) => `${ref}: ${messages.join().slice(0, 200)}`);
      expect([...problems, ...others].join('\n')).toBe('');
    });

    const trials = (Object.keys(mayFail) as Form[]).flatMap((form) =>
      (isSecret(form) ? (['late'] as const) : timings).map((timing) => [form, timing] as const),
    );
    test.for(trials)('%s, %s', { timeout: 900_000 }, async ([form, timing]) => {
      const tried = cases.filter((one) => one.value === undefined || futureOf(one, form, '') !== undefined);
      const trial = await oracle.withFutures(common, tried, form, timing);
      const verdicts = tried.map((one) => ({ one, ...judge(one, literal, trial) }));
      const count = (kind: Verdict['kind']): number =>
        verdicts.filter((verdict) => verdict.kind === kind && trial.futures.has(verdict.one)).length;
      print(
        `${title}, ${form}, ${timing}: ${count('works')} work, ${count('fails clearly')} fail clearly, ${count('wrong')} are wrong`,
      );

      const problems = verdicts.flatMap((verdict) =>
        verdict.kind === 'works' ||
        (verdict.kind === 'fails clearly' && mayFail[form]?.test(verdict.one.name))
          ? []
          : [`${verdict.one.name}: ${verdict.kind}: ${verdict.reason.slice(0, 600)}`],
      );
      const { log, resources } = trial.run;
      for (const { ref, failed, messages } of resources)
        if (failed && !tried.some((one) => owns(one, ref)))
          problems.push(`${ref} failed too: ${messages.join()}`);
      if (isSecret(form))
        problems.push(
          ...log.filter((line) => line.includes(secretWord)).map((line) => `the log has the secret: ${line}`),
        );
      const moved = timing === 'present' ? firstMoved(literal, trial.run) : undefined;
      if (moved !== undefined) problems.push(`${moved} was postponed, although no value was missing`);
      const firstWait = log.findIndex((line) => line.includes(waitingMessage));
      if (firstWait >= 0 && firstWait < log.indexOf(`Notice: ${lastResource}`))
        problems.push('Puppet did not wait last');
      expect(problems.join('\n')).toBe('');
    });
  });
};

const suite = `Puppet ${puppetVersion} with ${edition} modules`;

describe.skipIf(missing)(missing === undefined ? suite : `${suite} needs ${missing}`, () => {
  beforeAll(async () => {
    oracle = await Oracle.start(modules);
  });
  afterAll(() => oracle?.close());

  let found: readonly Case[] | undefined;
  const parameters = async (wanted: (name: string) => boolean): Promise<Group> => {
    if (found === undefined) {
      const { cases, untested } = await oracle.parameters();
      print(`${untested.length} parameters are not tested: ${untested.join(' ')}`);
      expect(untested.length, 'types.yaml needs more values').toBeLessThan(cases.length / 10);
      found = cases;
    }
    return { common: '', cases: found.filter(({ name }) => wanted(name)) };
  };
  const none = /^$/;
  // Puppet decides before the first resource what these manage or remove.
  const early = /^(tidy\.|firewallchain\.|systemd_purge_units\.|user\.purge_ssh_keys|concat_file\.path)/;
  // Each tidy needs the paths of all files, and each concat the targets of all fragments, so these would affect other cases.
  const global = new Set(['file.path', 'concat_fragment.target']);
  compare('parameters', () => parameters((name) => !global.has(name)), {
    await: early,
    placeholder: early,
    secret: early,
  });
  compare('paths and targets', () => parameters((name) => global.has(name)), {
    await: none,
    placeholder: none,
  });
  // These render the value at compile time. The advice is a placeholder, which must work for all.
  const rendered = /^(haproxy|apache|nginx|stdlib)::|pg_hba_rule|manage_dropin|template/;
  compare('uses of an address', async () => usesOfAnAddress(edition), { await: rendered, placeholder: none });
  compare('uses of a password', async () => usesOfAPassword(edition), { await: none, secret: none });
  compare('uses of a token', async () => usesOfAToken(edition), { token: none });
});
