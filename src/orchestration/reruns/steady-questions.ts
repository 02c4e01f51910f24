/**
 * A steady question is a query for facts whose digest omits measurements, such as the uptime. The module, the servers and the PuppetDB
 * service are upgraded separately, and digests of different kinds must never be compared:
 *
 * - Each list of measurements has a question ID of its own, so consumers that different modules have compiled can exist at once.
 * - The answer to one ID can be of two kinds. So the node's state keeps both digests, and uses the one that fits the answer.
 *
 * | ID                   | `digests.steady`, for an answer with `omitsMeasurements` | `digests.full`, for one without |
 * | -------------------- | -------------------------------------------------------- | ------------------------------- |
 * | `ID-steady`          | omits the basic list                                     | omits nothing (stored answers)  |
 * | `ID-extended-steady` | omits the basic list (the service of 0.5)                | omits the extended list         |
 *
 * The service of 0.5 takes the second ID for an ordinary steady one. Servers need not know the lists, so those of 0.5 choose correctly too.
 */
import { presentSourceOf } from './blame.ts';
import type { Breakage, NodeState } from './node-state.ts';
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

/** Returns the state itself if all of its inputs fit. */
export const withFittedInputs = (site: RerunSite, state: NodeState): NodeState => {
  const fitted = (inputs: readonly Input[]): readonly Input[] => inputs.map((one) => fittedInput(site, one));
  const { inputs, catalog, broken, vanished } = state;
  const unfitted = [...inputs, ...(catalog?.inputs ?? [])].filter((one) => fittedInput(site, one) !== one);
  if (unfitted.length === 0) return state;
  // A suspect's digest of the other kind would look as if its producer had replaced the change.
  const withFittedSuspects = (breakage: Breakage): Breakage => ({
    ...breakage,
    ...(breakage.suspects && {
      suspects: breakage.suspects.map((suspect) =>
        unfitted.some(({ name }) => name === suspect.input)
          ? { ...suspect, digest: presentSourceOf(site, suspect)?.digest ?? suspect.digest }
          : suspect,
      ),
    }),
  });
  return {
    ...state,
    broken: broken && withFittedSuspects(broken),
    vanished: vanished && withFittedSuspects(vanished),
    inputs: fitted(inputs),
    catalog: catalog && { ...catalog, inputs: fitted(catalog.inputs) },
  };
};
