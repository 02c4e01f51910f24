/**
 * Sends requests at fixed times, even if earlier ones are unanswered. So a stall delays every request that is due during it.
 * (A closed loop sends hardly any requests during a stall, and hides it.)
 */

/** Passes each request the time for which it was scheduled (performance.now). Resolves when all are answered. */
export const openLoop = async (
  perSecond: number,
  count: number,
  request: (index: number, scheduledAtMs: number) => Promise<unknown> | undefined,
): Promise<void> => {
  const startMs = performance.now();
  const everyMs = 1000 / perSecond;
  const answers: Promise<unknown>[] = [];
  for (let index = 0; index < count;) {
    const dueMs = startMs + index * everyMs;
    const nowMs = performance.now();
    if (nowMs < dueMs) {
      await new Promise((resolve) => setTimeout(resolve, Math.ceil(dueMs - nowMs)));
      continue;
    }
    const answer = request(index, dueMs);
    // A failure is thrown at the end. Until then, it must not end the process as an unhandled rejection.
    answer?.catch(() => {});
    if (answer !== undefined) answers.push(answer);
    index += 1;
  }
  await Promise.all(answers);
};
