/**
 * Finds the relay for a `futurestore turn` that would connect with the relay's own profile. Only the relay can end a turn after a reboot,
 * so the command uses it whenever it runs.
 */
import { systemBoot } from '../../orchestration/processes/index.ts';
import type { Boot } from '../../orchestration/processes/index.ts';
import { relaySocket, withFuturesClient } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient } from '../command/environment.ts';
import { locateProfile } from '../command/profile-location.ts';
import { relayProfilePath, relaySocketPath } from '../command/profile-places.ts';
import { requestJson } from '../command/relay-http.ts';

const relayUnit = 'futurestore-relay.service';
const pollMs = 500;

const responds = (socket: string): Promise<boolean> =>
  requestJson(socket, { method: 'GET', path: '/v1/status', timeoutMs: 5000 }).then(
    () => true,
    () => false,
  );

/** The node has a relay, which did not respond when the command started. */
export interface StoppedRelay {
  /** Throws if it responds now, so that the command starts over through it. Only for a command that has not got its turn. */
  readonly switchIfBack: () => Promise<void>;
}

class RelayIsBack extends Error {}

interface InstalledRelay {
  readonly profile: string;
  readonly socket: string;
  readonly boot: Boot;
}

/** A program of the boot can precede the relay, so this waits while systemd is about to start it. */
const isRunning = async (
  environment: CommandEnvironment,
  { socket, boot }: InstalledRelay,
  patienceMs: number,
): Promise<boolean> => {
  const giveUpAtMs = environment.now() + patienceMs;
  for (;;) {
    // Read first, because the job can finish between the two questions.
    const isAboutToStart = (await boot.jobs()).some(({ unit }) => unit === relayUnit);
    if (await responds(socket)) return true;
    if (!isAboutToStart || environment.now() >= giveUpAtMs) return false;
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
  if (!(await isRunning(environment, installed, patienceMs))) {
    const switchIfBack = async (): Promise<void> => {
      if (await responds(installed.socket)) throw new RelayIsBack();
    };
    try {
      return await withFuturesClient(environment, options, (client) => use(client, { switchIfBack }));
    } catch (error) {
      if (!(error instanceof RelayIsBack)) throw error;
    }
  }
  return use(await environment.connectToRelay(installed.socket));
};
