/**
 * Facts about this node, which selectors can match. The profile lists them by their Facter names. Operating system facts are
 * read directly, in the same way as Facter reads them. Facter itself takes a second, so it runs only for other facts.
 */
import { execFile } from 'node:child_process';
import type { ExecFileException } from 'node:child_process';
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { promisify } from 'node:util';
import { dayMs } from '../../lib/values/index.ts';
import { sectionOfProfile } from '../../client/index.ts';
import {
  factLengthMax,
  isFactPublishable,
  publishedFacts,
  structuredFactLengthMax,
  defaultFacts,
  type NodeRecord,
} from '../../orchestration/plans/model/index.ts';
import { puppetPath } from '../../orchestration/work/index.ts';
import { Notifier } from '../notifier.ts';
import type { StateDirectory } from '../state-directory.ts';
import type { Timers } from '../timers.ts';
import type { RelayLogger } from '../uplink.ts';

/** By name, as Facter prints them in JSON. Null or an empty string: the node has no such fact. */
type Facts = Readonly<Record<string, unknown>>;

const isAbsent = (value: unknown): boolean => (value ?? '') === '';

/** All nodes' facts are read whenever somebody chooses nodes, so there must be few. */
const factsMax = 32;

/** Such as `datacenter` or `os.release.major`. */
const factNamePattern = /^[a-z_][\w:-]*(?:\.[\w:-]+)*$/i;

/** From `facts` in the profile. Throws CONFIGURATION_INVALID with all problems at once. */
export const readFactNames = (profile: string): readonly string[] => {
  const section = sectionOfProfile(profile, 'facts');
  if (section === undefined) return defaultFacts;
  const { value, located } = section;
  if (!Array.isArray(value))
    throw section.invalid([
      `${located('facts')} must be a list of fact names, such as [os.family, datacenter]`,
    ]);
  const names: readonly unknown[] = value;
  const problems = names.flatMap((name, index) =>
    typeof name === 'string' && factNamePattern.test(name)
      ? []
      : [`${located(`facts[${index}]`)} must be the name of a Facter fact, such as os.family`],
  );
  if (names.length > factsMax)
    problems.push(`${located('facts')} has ${names.length} facts, but the limit is ${factsMax}`);
  if (problems.length > 0) throw section.invalid(problems);
  return names.map(String);
};

const families: readonly (readonly [family: string, ids: RegExp])[] = [
  ['RedHat', /rhel|fedora|centos|amzn|amazon|oracle|^ol$|scientific|cloudlinux|virtuozzo|photon|mariner/],
  ['Debian', /debian|ubuntu|mint|devuan/],
  ['Suse', /suse|sle[sd]/],
  ['Archlinux', /arch|manjaro/],
  ['Gentoo', /gentoo/],
];

/** `NAME=VALUE` with optional quotes, such as `VERSION_ID="22.04"`. */
const osReleaseLine = /^(\w+)=["']?(.*?)["']?\s*$/gm;

/** 'Debian GNU/Linux' is Debian. A few systems keep two words: 'Red Hat Enterprise Linux' is RedHat. */
const shortOsName = (fullName: string): string => {
  const wordCount = /^(?:red|oracle|arch|manjaro)/i.test(fullName) ? 2 : 1;
  return fullName.split(' ').slice(0, wordCount).join('');
};

/** The major release of 9.4 is 9. Ubuntu's 22.04 and 22.10 are different major releases, so its version is kept whole. */
const majorRelease = (osId: string, version: string): string =>
  osId === 'ubuntu' ? version : (version.split('.')[0] ?? version);

/** Derives the `os.*` facts from the content of /etc/os-release, as Facter does. */
export const systemFacts = (osRelease: string): Facts => {
  const fields = new Map<string, string>();
  for (const [, field = '', value = ''] of osRelease.matchAll(osReleaseLine)) fields.set(field, value);
  const id = fields.get('ID') ?? '';
  const idLike = fields.get('ID_LIKE') ?? id;
  const version = fields.get('VERSION_ID');
  const name = shortOsName(fields.get('NAME') ?? '');
  const family = families.find(([, ids]) => ids.test(idLike))?.[0] ?? capitalised(idLike);
  const facts: Record<string, string> = {};
  if (family !== '') facts['os.family'] = family;
  if (name !== '') facts['os.name'] = name;
  if (version !== undefined) facts['os.release.major'] = majorRelease(id, version);
  return facts;
};

const capitalised = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`;

const readSystemFacts = (): Facts => {
  try {
    // The release defaults to empty, which means absent, because Arch Linux has none.
    return { 'os.release.major': '', ...systemFacts(readFileSync('/etc/os-release', 'utf8')) };
  } catch {
    return {};
  }
};

interface NodeFactsOptions {
  /** The names of the facts to publish. */
  readonly facts: readonly string[];
  readonly state: StateDirectory;
  readonly logger: RelayLogger;
  readonly host: Timers;
}

const recordName = 'facts';
const facterTimeoutMs = 60_000;
/** The pause between runs of Facter. Many refreshes in a row must not keep it running all the time. */
const pauseMs = 5_000;

export class NodeFacts {
  /** Notifies when `published` changes. */
  readonly changed = new Notifier();
  readonly #options: NodeFactsOptions;
  /** The facts that need Facter: all but `defaultFacts`, which are the three that `systemFacts` derives. */
  readonly #facterNames: readonly string[];
  readonly #usesFacter: boolean;
  #values: Facts = {};
  #isRefreshing = false;
  /** Something may have changed the facts since Facter was last started. */
  #isOutdated = false;
  /** The message and the facts of the last warning, so that each refresh does not repeat it. */
  #lastWarning: string | undefined;

  constructor(options: NodeFactsOptions) {
    this.#options = options;
    this.#facterNames = options.facts.filter(
      (name) => !defaultFacts.some((defaultFact) => defaultFact === name),
    );
    this.#usesFacter = this.#facterNames.length > 0;
  }

  /** The facts as fields of the node record. `lacks` names those that the node is known not to have. */
  get published(): Pick<NodeRecord, 'facts' | 'lacks' | 'structured'> {
    return publishedFacts(this.#values);
  }

  /**
   * Starts with Facter's last answer from disk, and refreshes it in the background. The relay therefore need not wait for Facter, and
   * does not write its node record twice after a restart.
   */
  async load(signal: AbortSignal): Promise<void> {
    const savedAnswer = this.#usesFacter ? await this.#options.state.read(recordName) : undefined;
    this.#updateValues({ ...publishableFactsIn(savedAnswer), ...readSystemFacts() });
    this.refresh(signal);
    const stopDailyRefresh = this.#options.host.every(dayMs, () => this.refresh(signal));
    signal.addEventListener('abort', stopDailyRefresh);
  }

  /** Reads the facts again. A call while Facter is running leads to one more run, since that one may have read the old values. */
  refresh(signal: AbortSignal): void {
    this.#isOutdated = true;
    if (!this.#isRefreshing) void this.#refreshUntilCurrent(signal);
  }

  async #refreshUntilCurrent(signal: AbortSignal): Promise<void> {
    this.#isRefreshing = true;
    while (this.#isOutdated && !signal.aborted) {
      this.#isOutdated = false;
      await this.#readFacts(signal).catch((error: unknown) => {
        if (!signal.aborted)
          this.#warnUnlessRepeated(
            { err: error, facts: this.#facterNames },
            'cannot get the facts in the profile from Facter: check that it is installed',
          );
      });
      if (this.#usesFacter) await this.#options.host.sleep(pauseMs, signal).catch(() => undefined);
    }
    this.#isRefreshing = false;
  }

  #warnUnlessRepeated(
    fields: { readonly err?: unknown; readonly facts: readonly string[] },
    message: string,
  ): void {
    const subject = `${message} ${fields.facts.join()}`;
    if (subject !== this.#lastWarning) this.#options.logger.warn(fields, message);
    this.#lastWarning = subject;
  }

  async #readFacts(signal: AbortSignal): Promise<void> {
    const reported = this.#usesFacter ? await runFacter(this.#facterNames, signal) : {};
    const missing = this.#facterNames.filter((name) => isAbsent(reported[name]));
    if (missing.length === 0) this.#lastWarning = undefined;
    else
      this.#warnUnlessRepeated(
        { facts: missing },
        `these facts are missing or too large: the limit is ${factLengthMax} characters for a value, ` +
          `and ${structuredFactLengthMax} for an array or a hash`,
      );
    const hasChanged = this.#updateValues({ ...reported, ...readSystemFacts() });
    if (hasChanged && this.#usesFacter) this.#options.state.put(recordName, reported);
  }

  /** Keeps the facts that the profile lists. Returns whether they have changed. */
  #updateValues(facts: Facts): boolean {
    const listed = this.#options.facts.flatMap((name) => {
      const value = facts[name];
      return value === undefined ? [] : [[name, value] as const];
    });
    const values = Object.fromEntries(listed);
    if (JSON.stringify(values) === JSON.stringify(this.#values)) return false;
    this.#values = values;
    this.changed.notify();
    return true;
  }
}

/** Runs Facter, including the site's custom facts, which come with Puppet's plugins. */
const runFacter = async (names: readonly string[], signal: AbortSignal): Promise<Facts> => {
  const options = { signal, timeout: facterTimeoutMs, env: { ...process.env, PATH: puppetPath() } };
  let hasAnyFactFailed = false;
  const { stdout } = await promisify(execFile)('facter', ['--json', '--puppet', ...names], options).catch(
    (error: Pick<ExecFileException, 'code'> & { readonly stdout?: string }) => {
      // If one fact fails, Facter exits with 1 but still prints the others.
      if (error.code !== 1 || error.stdout === undefined) throw error;
      hasAnyFactFailed = true;
      return { stdout: error.stdout };
    },
  );
  // Skip to the JSON: with --puppet, Facter prints warnings and errors before it.
  const jsonStart = Math.max(0, stdout.search(/^\{/m));
  const reported = publishableFactsIn(JSON.parse(stdout.slice(jsonStart)));
  if (!hasAnyFactFailed) return reported;
  // Facter prints a failed fact like an absent one. Omit both, so that the node record does not claim that the node lacks a failed fact.
  return Object.fromEntries(Object.entries(reported).filter(([, value]) => !isAbsent(value)));
};

const publishableFactsIn = (json: unknown): Facts => {
  if (typeof json !== 'object' || json === null) return {};
  return Object.fromEntries(Object.entries(json).filter(([, value]) => isFactPublishable(value)));
};
