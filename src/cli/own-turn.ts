/** `futurestore turn`: takes a turn, runs a command in it, and gives it back when a check succeeds. */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { FutureRejectedError, takeTurn, textOf, type Turn, type TurnPort } from '../client/index.ts';
import { FuturestoreError, limits, timerMsMax } from '../protocol/index.ts';
import { turnWhyKey } from '../protocol/waiting/index.ts';
import type { CommandEnvironment, VerbClient } from './environment.ts';
import { EndedWith, exitCodes } from './exit-codes.ts';
import { roughly, visible } from './output.ts';

export interface OwnTurn {
  readonly turn: string;
  readonly atMost: number;
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** For the shell. It succeeds when the others may go on. */
  readonly until?: string;
  /** How long the check may take to succeed. */
  readonly withinMs: number;
  /** How long to wait for the turn. Absent: no limit. */
  readonly timeoutMs?: number;
}

/** For the first answer, and for what only explains. */
const askMs = 30_000;
const whyEachMs = 10_000;
const checkEachMs = 2000;
const checkMsMin = 5000;

/** Not `AbortSignal.timeout`: Node.js 20 collects one as garbage if only `AbortSignal.any` has it. */
const after = (ms: number): AbortSignal => {
  const late = new AbortController();
  if (ms <= timerMsMax) setTimeout(() => late.abort(), ms).unref();
  return late.signal;
};

export const workInTurn = async (
  environment: CommandEnvironment,
  client: VerbClient,
  asked: OwnTurn,
): Promise<void> => {
  const { turn, atMost, command } = asked;
  const say = (text: string): unknown => environment.stderr.write(`futurestore: ${text}\n`);
  const interrupted = environment.interruption();
  const node = await ownNode(client, Math.min(askMs, asked.timeoutMs ?? askMs));
  const isOver = new AbortController();
  const late = after(asked.timeoutMs ?? Infinity);
  /** What ends the present requests: first the wait, and then what follows. */
  const ends = { signal: AbortSignal.any([interrupted, late]) };
  const port = portOf(environment, client, ends);
  const why = { text: '' };
  const taken = await takeTurn(
    {
      node,
      turn,
      atMost,
      what: environment.variables['FUTURESTORE_WHAT'] ?? basename(command[0] ?? ''),
      onWait: (kind) => {
        if (kind === 'waiting') void tellWhy({ environment, client, node, turn, say, why }, isOver.signal);
        else if (why.text === '') {
          why.text = 'busy';
          say(
            `another program of ${visible(node)} has not ended its turn of ${turn}, or was killed just now: waiting`,
          );
        }
      },
      onTrouble: ({ message }) => say(`${message}; it is tried again`),
    },
    port,
  )
    .catch((error: unknown) => {
      if (interrupted.aborted)
        throw new FuturestoreError('CANCELLED', `the wait for the turn of ${turn} was interrupted`);
      throw ends.signal.aborted ? tooLate(asked, why.text) : explained(error, turn);
    })
    .finally(() => isOver.abort());
  ends.signal = interrupted;
  if (taken.isLeftOver)
    say(`${visible(node)} still has its turn of ${turn} from before, and goes on with it`);
  await carryOut(environment, taken, asked, { say, interrupted });
};

const tooLate = ({ turn, timeoutMs = 0 }: OwnTurn, why: string): Error =>
  new FuturestoreError(
    'TIMED_OUT',
    `no turn of ${turn} within ${roughly(timeoutMs)}${why === '' ? '' : ` (${why})`}`,
  );

const explained = (error: unknown, turn: string): unknown => {
  if (error instanceof FutureRejectedError)
    return new FuturestoreError(
      'FUTURE_REJECTED',
      `this node was taken out of the line for ${turn}: ${visible(error.rejection.message)}`,
    );
  if (!(error instanceof FuturestoreError) || error.code !== 'PERMISSION_DENIED') return error;
  const hint = 'the policies of clusters that an older release has made need futurestore acl upgrade';
  return new FuturestoreError('PERMISSION_DENIED', `${error.message} (${hint})`);
};

/** The name of the node, which is that of the identity. */
const ownNode = async (client: VerbClient, timeoutMs: number): Promise<string> => {
  // Both have an answer of a server, and then the client knows who it is.
  if (client.identify === undefined) await client.clock?.({ timeoutMs });
  const principal = (await client.identify?.()) ?? client.state.server?.principal;
  if (principal !== undefined) return principal.slice(principal.indexOf(':') + 1);
  throw new FuturestoreError(
    'UNAVAILABLE',
    'no server can be reached, so there is no turn now: try again later',
  );
};

const cancelled = (): FuturestoreError => new FuturestoreError('CANCELLED', 'the wait was interrupted');

const portOf = (
  environment: CommandEnvironment,
  client: VerbClient,
  ends: { readonly signal: AbortSignal },
): TurnPort => ({
  get: async (key) => {
    if (ends.signal.aborted) throw cancelled();
    return client.get(key, { timeoutMs: askMs });
  },
  write: async (operation) => {
    // A write that has timed out may still happen. So it gets all the time that it needs.
    const { results } = await client.batch([operation], { timeoutMs: limits.sessionGraceMsMax });
    const [result] = results;
    if (result === undefined)
      throw new Error('the server answered a write without its result: please report this');
    return result;
  },
  settled: (key, leastGeneration) =>
    client.await({ anyOf: [[key]] }, { leastGeneration, signal: ends.signal }),
  pause: async (ms) => {
    const { signal } = ends;
    if (!signal.aborted)
      await Promise.race([
        environment.pause(ms),
        new Promise((resolve) => {
          signal.addEventListener('abort', resolve, { once: true });
        }),
      ]);
    if (signal.aborted) throw cancelled();
  },
});

interface Teller {
  readonly environment: CommandEnvironment;
  readonly client: VerbClient;
  readonly node: string;
  readonly turn: string;
  readonly say: (text: string) => unknown;
  readonly why: { text: string };
}

/** Says why it takes so long, each time that the reason has changed. */
const tellWhy = async (
  { environment, client, node, turn, say, why }: Teller,
  signal: AbortSignal,
): Promise<void> => {
  for (;;) {
    await environment.pause(whyEachMs);
    if (signal.aborted) return;
    const future = await client.get(turnWhyKey(node, turn), { timeoutMs: askMs }).catch(() => undefined);
    if (signal.aborted) return;
    const text =
      future?.state === 'resolved'
        ? visible(textOf(future))
        : 'no server has answered the request: if the leader is of an older release, upgrade it (see futurestore status)';
    if (text !== why.text) say(`${visible(node)} waits for its turn of ${turn}: ${text}`);
    why.text = text;
  }
};

interface Circumstances {
  readonly say: (text: string) => unknown;
  readonly interrupted: AbortSignal;
}

const carryOut = async (
  environment: CommandEnvironment,
  taken: Turn,
  { turn, command, until, withinMs }: OwnTurn,
  { say, interrupted }: Circumstances,
): Promise<void> => {
  const [program = '', ...parameters] = command;
  const keep = async (reason: string, exit: number): Promise<never> => {
    await taken.keep(reason);
    say(
      `${reason}. So this node keeps its turn of ${turn}, and no other one goes on. Repair it, and run this command again`,
    );
    throw new EndedWith(exit);
  };
  const done = await run(program, parameters, interrupted);
  if (done.exit !== 0) return keep(`${basename(program)} ${done.text}`, done.exit);
  if (until !== undefined) {
    const endMs = environment.now() + withinMs;
    for (;;) {
      // The last try gets some time, too.
      const late = after(Math.max(checkMsMin, Math.ceil(endMs - environment.now())));
      const check = await run('/bin/sh', ['-c', until], interrupted, late);
      if (check.exit === 0) break;
      if (interrupted.aborted) return keep('the check was interrupted', exitCodes.other);
      if (late.aborted || environment.now() >= endMs)
        return keep(
          `the check has not succeeded within ${roughly(withinMs)}: it ${late.aborted ? 'hangs' : check.text}`,
          exitCodes.timedOut,
        );
      await environment.pause(checkEachMs);
    }
  }
  await taken.giveBack();
};

interface Ended {
  readonly exit: number;
  /** 'ended with exit code 1' */
  readonly text: string;
}

/** As a shell says that a program was not found. */
const notFound = 127;
const signalled = 128;

const run = (
  program: string,
  parameters: readonly string[],
  interrupted: AbortSignal,
  late?: AbortSignal,
): Promise<Ended> =>
  new Promise((resolve) => {
    const child = spawn(program, parameters, { stdio: 'inherit' });
    const end = (): unknown => child.kill('SIGTERM');
    if (interrupted.aborted) end();
    interrupted.addEventListener('abort', end);
    late?.addEventListener('abort', () => child.kill('SIGKILL'));
    const ended = (exit: number, text: string): void => {
      interrupted.removeEventListener('abort', end);
      resolve({ exit, text });
    };
    child.once('error', (error: NodeJS.ErrnoException) =>
      ended(notFound, `could not be started (${error.code ?? error.message})`),
    );
    child.once('exit', (code, signal) => {
      if (signal === null) ended(code ?? 0, `ended with exit code ${code ?? 0}`);
      else ended(signalled + constants.signals[signal], `was ended by ${signal}`);
    });
  });
