/** What a run still waits for after the healing. Every request must be answered, or refused for a good reason. */
import type { World } from './world.ts';

/** The open requests, in words; undefined if there are none. */
export const unrestOf = (world: World): string | undefined => {
  const problems = [
    accessUnrest(world),
    world.dependents.unrest,
    world.fleet?.unrest,
    world.turnTakers.unrest,
    world.transfers.unrest,
    world.moves?.unrest,
    ...agentsUnrest(world),
  ].filter((problem) => problem !== undefined);
  return problems.length === 0 ? undefined : problems.join('; ');
};

const agentsUnrest = ({ agents }: World): readonly string[] =>
  agents
    .filter(({ inFlight, awaits }) => inFlight > 0 || awaits.size > 0)
    .map(({ id, client, inFlight, awaits }) => {
      const keys = [...awaits].map((open) => open.keys.join('+'));
      const waits = keys.length === 0 ? '' : `, awaits ${keys.join(', ')}`;
      return `agent ${id} (${client?.state.kind}) has ${inFlight} requests${waits}`;
    });

/** If access was ever changed, every agent must be allowed everything again. */
const accessUnrest = (world: World): string | undefined => {
  const { accessOperator, state } = world;
  const asked = accessOperator.asked;
  if (asked !== undefined) return `the access operator asks ${asked}`;
  // Only look now that no request is open: one more change could restrict agents again.
  if (!state.access.active || accessOperator.opened()) return undefined;
  return 'some agents are still revoked or restricted';
};
