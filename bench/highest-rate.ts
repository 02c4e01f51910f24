/** Searches for the highest rate that a system sustains. */

/** The search ends when the lowest rate that failed is at most this factor above the highest that passed. */
const precision = 1.1;
const rateMin = 10;

/** Doubles the rate until a trial fails, and then bisects. Returns a rate that has passed, or 0 if none has. */
export const highestRate = async (
  first: number,
  passes: (rate: number) => Promise<boolean>,
): Promise<number> => {
  let [passed, failed] = [0, Infinity];
  for (let rate = first; rate >= rateMin && failed > passed * precision;) {
    // A single stall of the machine would end the search far too low, so two further trials can outvote a failed one.
    if ((await passes(rate)) || ((await passes(rate)) && (await passes(rate)))) passed = rate;
    else failed = rate;
    rate = failed === Infinity ? 2 * rate : Math.round((passed + failed) / 2);
  }
  return passed;
};
