/** For the process of a load generator: does the job that its parent sends, answers with the result, and exits. */
import process from 'node:process';

/** Does the job. The result must be plain data, because it goes through a pipe. */
type Work = (job: unknown) => Promise<object>;

const answer = async (work: Work, job: unknown): Promise<void> => {
  try {
    const done = await work(job);
    // Close the channel once the answer has been sent. That ends the process.
    process.send?.(done, () => process.disconnect?.());
  } catch (error) {
    console.error(error);
    process.exit(1);
  }
};

export const answerParent = (work: Work): void => {
  process.once('message', (job) => void answer(work, job));
};
