/**
 * Finds the configuration in force now or at an earlier index, from the log's entries and the configuration at its base.
 *
 * The base is the last compacted entry. A configuration without voters means that the server is still waiting to be added.
 */

import { violated } from './assert.ts';
import { emptyConfiguration, initialConfiguration } from './configuration.ts';
import { decodeConfiguration } from './configuration-codec.ts';
import type { Core } from './core.ts';
import type { Log } from './log.ts';
import { becomeFollower, switchConfiguration } from './roles.ts';
import type { Configuration, LogIndex, MemberId } from './types.ts';

/** The configuration in force once `index` is applied. `base` is the configuration at the log's base. */
const configurationUpTo = (log: Log, base: Configuration, index: LogIndex): Configuration => {
  const entry = log.configurationsBetween(log.baseIndex, index).at(-1);
  return entry === undefined ? base : decodeConfiguration(entry.payload);
};

/**
 * The configuration of the last applied entry. A server that waits to be added has not applied any. It uses the first
 * configuration in its log, committed or not, as every member does in standard Raft (dissertation §4.1): the quorum that commits
 * that entry may need this server, and it may have to win an election if its log is the longest.
 */
export const presentConfiguration = (log: Log, base: Configuration): Configuration => {
  const applied = configurationUpTo(log, base, log.applied);
  if (applied.voters.length > 0) return applied;
  const first = log.configurationsBetween(log.applied, log.last)[0];
  return first === undefined ? applied : decodeConfiguration(first.payload);
};

/**
 * Call after each change of the log. On a server that has not applied a configuration yet, the change may have added
 * the first configuration entry, or cut off the one that the server was using.
 */
export const adoptFirstConfiguration = (core: Core): void => {
  const { log, baseConfiguration } = core;
  if (baseConfiguration.voters.length > 0) return;
  if (log.configurationsBetween(log.baseIndex, log.applied).length > 0) return;
  switchConfiguration(core, presentConfiguration(log, baseConfiguration));
};

/** A campaign under the earlier voters ends. A snapshot that is being installed brings its own configuration. */
export const setFounders = (core: Core, founders: readonly MemberId[]): void => {
  if (core.log.last > 0) violated(`the founders changed although the log has ${core.log.last} entries`);
  if (core.role !== 'follower') becomeFollower(core, core.term, undefined);
  core.baseConfiguration = founders.length === 0 ? emptyConfiguration : initialConfiguration(founders);
  switchConfiguration(core, core.baseConfiguration);
};

/** Throws a RangeError for an index that is compacted already or not applied yet. */
export const configurationAt = (core: Core, index: LogIndex): Configuration => {
  const { log, baseConfiguration } = core;
  if (index < log.baseIndex || index > log.applied) {
    throw new RangeError(
      `the configuration at index ${index} is not known, only those from ${log.baseIndex} to ${log.applied}: ` +
        'ask for the index of a state that this member has',
    );
  }
  return configurationUpTo(log, baseConfiguration, index);
};

export const compactTo = (core: Core, index: LogIndex): void => {
  const { log } = core;
  if (index <= log.baseIndex) return;
  const configuration = configurationUpTo(log, core.baseConfiguration, index);
  log.compact(index);
  core.baseConfiguration = configuration;
};
