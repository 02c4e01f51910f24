/** Checks the settings of this machine's Puppet agent that the module and orders depend on. It starts no Puppet run. */
import { execFile } from 'node:child_process';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { parseYaml } from '../../lib/text/index.ts';
import { errorMessage, isObject } from '../../lib/values/index.ts';
import { isPuppetInstalled, puppetPath } from '../../orchestration/work/index.ts';
import { PuppetConfiguration, readOrderSettings } from '../../relay/index.ts';
import { failed, problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';
import { defaultSocket, mayExist, optionalText, type Machine } from './machine.ts';

type PuppetSettings = NonNullable<Awaited<ReturnType<PuppetConfiguration['settings']>>>;

/**
 * Whether puppet.conf explicitly sets `preprocess_deferred = true`. `puppet config print` cannot answer this: it also prints Puppet 7's
 * default, true, which our module overrides.
 */
const setsPreprocessing = (conf: string): boolean => {
  const values = new Map<string, string>();
  let section = 'main';
  for (const line of conf.split('\n')) {
    section = /^\s*\[(\w+)\]/.exec(line)?.[1] ?? section;
    const value = /^\s*preprocess_deferred\s*=\s*["']?(\w+)/.exec(line)?.[1];
    if (value !== undefined) values.set(section, value.toLowerCase());
  }
  return (values.get('agent') ?? values.get('main')) === 'true';
};

/** Checks that the settings file of our Puppet module names the relay's actual socket. */
const moduleProblems = (file: string, socket: string): readonly Finding[] => {
  try {
    const { data } = parseYaml(optionalText(file));
    const used = isObject(data) && typeof data['socket'] === 'string' ? data['socket'] : defaultSocket;
    return resolve(used) === socket
      ? []
      : [warning(`regular Puppet runs look for the relay at ${used}: set "socket: ${socket}" in ${file}`)];
  } catch (error) {
    return [failed(`correct ${file}: ${errorMessage(error)}`)];
  }
};

/** Finds a version such as `8.10.0` in the output of `puppet --version`. */
const versionPattern = /^\d+\.\d+\S*/m;

const versionProblems = (puppet: string, version: string | undefined): readonly Finding[] => {
  if (version === undefined)
    return [unknown(`${puppet} --version printed no version: check that it is 7.17 or later`)];
  const [major = 0, minor = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  const isTooOld = major < 7 || (major === 7 && minor < 17);
  return isTooOld ? [failed(`Puppet ${version} is too old: install 7.17 or later`)] : [];
};

/** `node` is the name under which the store knows this machine. */
const settingsProblems = (settings: PuppetSettings, node: string | undefined): readonly Finding[] => {
  const { config, node_name_value: puppetName } = settings;
  const problems: Finding[] = [];
  if (setsPreprocessing(optionalText(config)))
    problems.push(
      failed(
        `preprocess_deferred = true makes awaits block before anything is applied: remove it from ${config}`,
      ),
    );
  if (settings.noop === 'true')
    problems.push(
      warning(`with noop = true, orders change nothing and reruns are skipped: remove it from ${config}`),
    );
  if (settings.use_cached_catalog === 'true')
    problems.push(warning(`with use_cached_catalog = true, reruns are skipped: remove it from ${config}`));
  if (mayExist(settings.agent_disabled_lockfile))
    problems.push(warning('the agent is disabled, so its orders are skipped: run puppet agent --enable'));
  if (node !== undefined && puppetName !== undefined && puppetName !== node)
    problems.push(
      warning(
        `Puppet calls this node ${puppetName}, but its keys are under nodes/${node}: give the relay a certificate for ${puppetName}`,
      ),
    );
  return problems;
};

export const checkPuppet = async (
  { profile, socket }: NonNullable<Machine['relay']>,
  node: string | undefined,
  timeoutMs: number,
): Promise<readonly Finding[]> => {
  const { puppet = 'puppet', take: acceptedOrders = [] } = readOrderSettings(profile) ?? {};
  if (!isPuppetInstalled(puppet)) {
    const needsPuppet = acceptedOrders.some((kind) => kind === 'agent' || kind === 'apply');
    if (!needsPuppet) return [skipped('Puppet is not installed')];
    return [
      failed(
        `the relay accepts Puppet orders, but ${puppet} was not found: install it, or set orders.puppet in ${profile}`,
      ),
    ];
  }
  if (process.getuid?.() !== 0)
    return [unknown('Puppet has different settings for each user: run this as root')];
  const signal = AbortSignal.timeout(timeoutMs);
  const env = { ...process.env, PATH: puppetPath() };
  const [settings, versionOutput] = await Promise.all([
    new PuppetConfiguration(puppet).settings(signal),
    promisify(execFile)(puppet, ['--version'], { signal, env }).catch(() => undefined),
  ]);
  if (settings === undefined) {
    if (signal.aborted) return [unknown('Puppet did not print its settings in time: raise --timeout')];
    return [
      failed(`Puppet cannot print its settings: run ${puppet} config print --section agent for the reason`),
    ];
  }

  const version = versionPattern.exec(versionOutput?.stdout ?? '')?.[0];
  const problems = [
    ...versionProblems(puppet, version),
    ...settingsProblems(settings, node),
    ...moduleProblems(join(dirname(settings.config), 'futurestore.yaml'), socket),
  ];
  return problemsOrOk(problems, `Puppet ${version} has suitable settings in ${settings.config}`);
};
