/**
 * A steady question is a query for facts whose digest omits measurements, such as the uptime. The module, the servers and the PuppetDB
 * service are upgraded separately, and digests of different kinds must never be compared:
 *
 * - The module records the ordinary input too. A stored run can have only that.
 * - The steady question has an ID of its own, so both kinds of consumers can exist at once.
 * - A stored answer can include the measurements. So the node's state keeps both digests, and uses the one that fits the answer.
 */
import type { NodeState } from './node-state.ts';
import type { Input } from './records.ts';
import type { RerunSite } from './site.ts';

/** The input with the kind of digest that the question's present answer has. */
export const fittedInput = (site: RerunSite, input: Input): Input => {
  const { digests, name } = input;
  const answer = digests && site.answers.get(name);
  if (digests === undefined || answer === undefined) return input;
  const digest = answer.omitsMeasurements ? digests.steady : digests.full;
  return digest === input.digest ? input : { ...input, digest };
};

/** Whether another release of the service has answered since the state was written. */
export const hasUnfittedInputs = (site: RerunSite, state: NodeState | undefined): boolean => {
  const isUnfitted = (input: Input): boolean => fittedInput(site, input) !== input;
  return (
    state !== undefined && (state.inputs.some(isUnfitted) || state.catalog?.inputs.some(isUnfitted) === true)
  );
};

export const withFittedInputs = (site: RerunSite, state: NodeState): NodeState => {
  const fitted = (inputs: readonly Input[]): readonly Input[] => inputs.map((one) => fittedInput(site, one));
  const { inputs, catalog } = state;
  return {
    ...state,
    inputs: fitted(inputs),
    catalog: catalog && { ...catalog, inputs: fitted(catalog.inputs) },
  };
};
