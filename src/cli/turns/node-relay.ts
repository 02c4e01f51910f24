/**
 * Finds the relay for a `futurestore turn` that would connect with the relay's own profile. Only the relay can end a turn after a reboot,
 * so the command prefers it. Without any server, it must still fail as with a profile, or cron jobs would pile up and a boot could hang.
 */
import { systemBoot } from '../../orchestration/processes/index.ts';
import type { Boot } from '../../orchestration/processes/index.ts';
import { relaySocket, withFuturesClient } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { locateProfile } from '../command/profile-location.ts';
import { relayProfilePath, relaySocketPath } from '../command/profile-places.ts';
import type { RelayStatus } from '../command/relay-client.ts';
import { requestJson } from '../command/relay-http.ts';

const relayUnit = 'futurestore-relay.service';
const pollMs = 500;
/** Longer than the relay's pause between two attempts to connect. */
const connectionWaitMs = 20_000;

const stateOf = (socket: string): Promise<'connected' | 'connecting' | 'down'> =>
  requestJson(socket, { method: 'GET', path: '/v1/status', timeoutMs: 5000 }).then(
    (status) => ((status as RelayStatus).connected ? 'connected' : 'connecting'),
    () => 'down',
  );

/** The node has a relay, which was down or offline when the command started. */
export interface StoppedRelay {
  /** Throws if it is connected now, so that the command starts over through it. Only for a command that has not got its turn. */
  readonly switchIfBack: () => Promise<void>;
}

class RelayIsBack extends Error {}

interface InstalledRelay {
  readonly profile: string;
  readonly socket: string;
  readonly boot: Boot;
}

/** A program of the boot can precede the relay, so this waits while systemd is about to start it, and briefly while it connects. */
const isUsable = async (
  environment: CommandEnvironment,
  { socket, boot }: InstalledRelay,
  patienceMs: number,
): Promise<boolean> => {
  const giveUpAtMs = environment.now() + patienceMs;
  let respondsSinceMs: number | undefined;
  for (;;) {
    // Read first, because the job can finish between the two questions.
    const isAboutToStart = (await boot.jobs()).some(({ unit }) => unit === relayUnit);
    const state = await stateOf(socket);
    if (state === 'connected') return true;
    const nowMs = environment.now();
    const isWorthWaiting =
      state === 'down' ? isAboutToStart : nowMs - (respondsSinceMs ??= nowMs) < connectionWaitMs;
    if (!isWorthWaiting || nowMs >= giveUpAtMs) return false;
    await environment.pause(pollMs);
  }
};

/** Like `withFuturesClient`, but prefers the running relay to its profile. Only tests pass `installed`. */
export const withTurnClient = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  patienceMs: number,
  use: (client: FuturesClient, stoppedRelay?: StoppedRelay) => Promise<void>,
  installed: InstalledRelay = { profile: relayProfilePath, socket: relaySocketPath, boot: systemBoot() },
): Promise<void> => {
  const usesRelayProfile =
    options.tokenFile === undefined &&
    (await relaySocket(environment, options)) === undefined &&
    locateProfile(options.profile, environment) === installed.profile;
  if (!usesRelayProfile) return withFuturesClient(environment, options, (client) => use(client));
  if (!(await isUsable(environment, installed, patienceMs))) {
    const switchIfBack = async (): Promise<void> => {
      if ((await stateOf(installed.socket)) === 'connected') throw new RelayIsBack();
    };
    try {
      return await withFuturesClient(environment, options, (client) => use(client, { switchIfBack }));
    } catch (error) {
      if (!(error instanceof RelayIsBack)) throw error;
    }
  }
  return use(await environment.connectToRelay(installed.socket));
};
