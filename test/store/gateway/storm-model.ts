/**
 * A storm in virtual time: the real handshake queue between a model of Node.js's event loop, the kernel's accept queue, and clients that
 * time out and retry. Only the gateway's CPU time is scarce.
 */
import { Deadlines } from '../../../src/lib/collections/index.ts';
import { gatewayLimits } from '../../../src/store/gateway/settings.ts';
import { HandshakeQueue } from '../../../src/store/gateway/sockets/handshake-queue.ts';

interface DialHandlers {
  progressed(): void;
  refused(): void;
  welcomed(): void;
}

export interface ClientWorld {
  readonly timeoutMs: number;
  nowMs(): number;
  random(): number;
  at(atMs: number, callback: () => void): void;
  /** Returns the function that gives the attempt up. */
  dial(handlers: DialHandlers): () => void;
}

export interface StormOptions {
  readonly agents: number;
  /** Multiplies all costs. */
  readonly slowness: number;
  /** Other work in each iteration, such as a flood. The capacity is then one connection per iteration. */
  readonly otherWorkMs?: number;
  readonly timeoutMs: number;
  readonly startClient: (world: ClientWorld) => void;
  readonly addressOf: (agent: number) => string;
}

export interface StormResult {
  /** The rate of served agents, as a share of the gateway's capacity. */
  readonly efficiency: number;
  readonly handshakes: number;
  readonly attempts: number;
  /** The longest time for which a connected agent would not have been served. */
  readonly iterationMsMax: number;
}

interface Attempt {
  readonly agent: number;
  readonly handlers: DialHandlers;
  isOver: boolean;
}

const costsMs = { iteration: 0.01, accept: 0.1, read: 0.05, close: 0.1, handshake: 5, upgrade: 3, hello: 1 };
const connectionMs = Object.values(costsMs).reduce((sum, ms) => sum + ms) - costsMs.close;

export const runStorm = ({
  agents,
  slowness,
  otherWorkMs = 0,
  timeoutMs,
  startClient,
  addressOf,
}: StormOptions): StormResult => {
  let [nowMs, served, handshakes, attempts, iterationMsMax, seed] = [0, 0, 0, 0, 0, 1];
  const random = (): number => (seed = (seed * 48_271) % 2_147_483_647) / 2_147_483_647;
  const spend = (work: keyof typeof costsMs): void => void (nowMs += costsMs[work] * slowness);
  const timers = new Deadlines<() => void>(() => true);
  const backlog: Attempt[] = [];
  let backlogMax: number = gatewayLimits.acceptBacklog;
  const open = new Set<Attempt>();
  const socketEvents: (() => void)[] = [];
  const immediates: (() => void)[] = [];

  const close = (attempt: Attempt): void => {
    if (open.delete(attempt)) spend('close');
    queue.leave(attempt);
  };
  const at = (atMs: number, callback: () => void): void => timers.add(callback, atMs);
  const sendSyn = (attempt: Attempt, repeatAfterMs: number): void => {
    if (attempt.isOver) return;
    if (backlog.length >= backlogMax)
      return at(nowMs + repeatAfterMs * (1 + random() / 10), () => sendSyn(attempt, 2 * repeatAfterMs));
    backlog.push(attempt);
    attempt.handlers.progressed();
  };
  const dial = (agent: number, handlers: DialHandlers): (() => void) => {
    const attempt = { agent, handlers, isOver: false };
    attempts += 1;
    sendSyn(attempt, 1_000);
    return () => {
      if (!attempt.isOver) socketEvents.push(() => close(attempt));
      attempt.isOver = true;
    };
  };
  /** Each step needs the client's answer to the previous one, and so another iteration. */
  const advance = (attempt: Attempt, [step, ...later]: readonly (keyof typeof costsMs)[]): void => {
    if (step === undefined) {
      attempt.isOver = true;
      served += 1;
      attempt.handlers.welcomed();
      return;
    }
    spend(step);
    if (!attempt.isOver) attempt.handlers.progressed();
    socketEvents.push(() => attempt.isOver || advance(attempt, later));
  };
  const accept = (attempt: Attempt): void => {
    spend('accept');
    queue.accepted();
    socketEvents.push(() => {
      spend('read');
      open.add(attempt);
      queue.enter(attempt, addressOf(attempt.agent));
      if (attempt.isOver) socketEvents.push(() => close(attempt));
    });
  };
  const queue = new HandshakeQueue<Attempt>({
    placesMax: gatewayLimits.handshakesWaitingMax,
    waitMs: gatewayLimits.handshakeWaitMs,
    backlog: { lengthMax: backlogMax, resize: (length) => (backlogMax = length) },
    nowMs: () => nowMs,
    nextIteration: (callback) => immediates.push(callback),
    begin: (attempt) => {
      handshakes += 1;
      advance(attempt, ['handshake', 'upgrade', 'hello']);
    },
    refuse: (attempt) => {
      close(attempt);
      if (!attempt.isOver) attempt.handlers.refused();
    },
  });

  for (let agent = 0; agent < agents; agent += 1)
    startClient({ timeoutMs, nowMs: () => nowMs, random, at, dial: (handlers) => dial(agent, handlers) });
  const perAgentMs = connectionMs * slowness + otherWorkMs;
  const isRunning = (): boolean => served < agents && nowMs < 2 * agents * perAgentMs;
  while (isRunning()) {
    const startMs = nowMs;
    for (let due = timers.takePassed(nowMs); due !== undefined; due = timers.takePassed(nowMs)) due();
    const isIdle = backlog.length + socketEvents.length + immediates.length === 0;
    if (isIdle) nowMs += 5;
    spend('iteration');
    nowMs += otherWorkMs;
    for (const event of socketEvents.splice(0)) event();
    const next = backlog.shift();
    if (next !== undefined) accept(next);
    for (const callback of immediates.splice(0)) callback();
    iterationMsMax = Math.max(iterationMsMax, nowMs - startMs);
  }
  return { efficiency: (served * perAgentMs) / nowMs, handshakes, attempts, iterationMsMax };
};
