/** Runs trial.ts in a process, and returns the result, even if that process hangs or dies in the middle of a seed. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

export interface Seeds {
  /** How many seeds were begun. */
  readonly seeds: number;
  /** Absent if no seed failed. */
  readonly failure?: { readonly seed: number; readonly check: string; readonly problem: string } | undefined;
}

/** One line that the process writes. */
export type TrialLine = { readonly begins: number } | Seeds;

export interface TrialOptions {
  /** The script that node runs, with the comma-separated seeds as its first argument. */
  readonly script: string;
  readonly directory: string;
  /** Further arguments. */
  readonly flags?: readonly string[];
  readonly seeds: readonly number[];
  /** Processor time for one seed. */
  readonly seedMsMax: number;
}

const problemCharactersMax = 2000;
/** Processor time until the first seed begins. */
const startMsMax = 60_000;
const lookEveryMs = 250;

/**
 * The processor time that a process has taken. Real time would also count what other programs take on a busy machine. It is
 * the fallback where the system has no /proc.
 */
const processorMs = (pid: number | undefined): number => {
  try {
    const status = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is the name, in parentheses. Fields 14 and 15 are user and system time, in hundredths of a second.
    const [user, system] = status
      .slice(status.lastIndexOf(')') + 2)
      .split(' ')
      .slice(11, 13);
    return 10 * (Number(user) + Number(system));
  } catch {
    return performance.now();
  }
};

export const runTrial = ({
  script,
  directory,
  flags = [],
  seeds,
  seedMsMax,
}: TrialOptions): Promise<Seeds> => {
  const child = spawn(process.execPath, ['--max-semi-space-size=64', script, seeds.join(), ...flags], {
    cwd: directory,
    env: { ...process.env, NODE_COMPILE_CACHE: join(directory, 'compile-cache') },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let seed: number | undefined;
  let result: Seeds | undefined;
  let hangs = false;
  let problem = '';
  let sinceMs = processorMs(child.pid);
  let msMax = startMsMax;
  const looking = setInterval(() => {
    if (processorMs(child.pid) - sinceMs < msMax) return;
    hangs = true;
    child.kill('SIGKILL');
  }, lookEveryMs);
  child.stderr.setEncoding('utf8');
  child.stderr.on('data', (text: string) => {
    problem = (problem + text).slice(-problemCharactersMax);
  });
  createInterface({ input: child.stdout }).on('line', (line) => {
    if (!line.startsWith('{')) return;
    const said = JSON.parse(line) as TrialLine;
    sinceMs = processorMs(child.pid);
    msMax = seedMsMax;
    if ('begins' in said) seed = said.begins;
    else result = said;
  });
  return new Promise((resolve, reject) => {
    const ended = (how: string): void => {
      clearInterval(looking);
      if (seed === undefined) {
        reject(new Error(`the simulation did not start: ${problem || how}`));
        return;
      }
      const begun = seeds.indexOf(seed) + 1;
      if (hangs) {
        const failure = {
          seed,
          check: 'hangs',
          problem: `seed ${seed} did not end within ${seedMsMax} ms of processor time`,
        };
        resolve({ seeds: begun, failure });
      } else {
        const failure = { seed, check: 'crash of the simulation', problem: problem || how };
        resolve(result ?? { seeds: begun, failure });
      }
    };
    child.on('error', (error) => ended(error.message));
    child.on('close', (code, signal) => ended(`the process ended with ${signal ?? code}`));
  });
};
