/** How often PuppetDB is polled: every second if that is cheap, and less often otherwise. */

export interface PollCost {
  queries: number;
  /** How long PuppetDB took to answer them. */
  puppetDbMs: number;
}

const intervalMsMin = 1000;
/** Polls aim for this share of PuppetDB's time, but not by delaying changes for longer than `thriftyMsMax`. */
const puppetDbShare = 0.05;
const thriftyMsMax = 2000;

/** From the start of a poll, which has taken `tookMs`, to the start of the next. */
export const pollIntervalMs = (tookMs: number, cost: PollCost, queriesPerMinute: number): number => {
  const thriftyMs = Math.min(thriftyMsMax, cost.puppetDbMs / puppetDbShare);
  // A poll must leave half of the time, and half of the rate, for the questions.
  const fairMs = 2 * Math.max(tookMs, (cost.queries * 60_000) / queriesPerMinute);
  return Math.max(intervalMsMin, thriftyMs, fairMs);
};
