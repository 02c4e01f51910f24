/**
 * `plan approve` and `plan refuse`: answer a step that is waiting for approval. The step's request is called a question, and its ID ties
 * an approval to the preview that the user has seen.
 */
import type { Command } from 'commander';
import { answerStep, previewLines, runToAnswer } from '../../orchestration/operations/index.ts';
import type { ApprovalPreview } from '../../orchestration/operations/index.ts';
import { clientCommand, timeoutOf, wholeNumber, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { canAsk, confirm } from './confirm.ts';
import { withOperations } from './with-operations.ts';

const runHelp = 'a run id, or a plan name if only one of its runs is waiting for approval';

interface AnswerOptions extends ClientOptions {
  readonly reason?: string;
  readonly question?: string;
}

/**
 * Prints what would be approved, and returns only if the user confirms. Without a terminal, `confirm` only prints, and the user confirms
 * by repeating the command with --question.
 */
const confirmApproval = async (environment: CommandEnvironment, preview: ApprovalPreview): Promise<void> => {
  const { step, text, needs, question } = preview;
  const lines = [...previewLines(preview), `${step} asks: ${text} (${needs})`];
  await confirm(environment, lines, /* skipsPrompt */ false, 'Nothing was approved.');
  if (!canAsk(environment))
    throw new UsageError(
      `nothing was approved yet: to approve this, repeat the command with --question ${question}`,
    );
};

const answer = async (
  environment: CommandEnvironment,
  action: 'approve' | 'refuse',
  runOrPlan: string,
  stepName: string | undefined,
  options: AnswerOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const question =
    options.question === undefined ? undefined : wholeNumber('--question', options.question, 1);
  const approved = action === 'approve';
  // With --question, the user has already seen the preview.
  const needsConfirmation = approved && question === undefined;
  await withOperations(environment, options, timeoutMs, async (context) => {
    const { plan, run } = await runToAnswer(context, runOrPlan, { step: stepName, question });
    const { step, missing: missingApprovals } = await answerStep(
      context,
      { plan, run },
      {
        step: stepName,
        // Any string refuses the step, even an empty one.
        refusal: approved ? undefined : (options.reason ?? ''),
        question,
        confirm: needsConfirmation ? (preview) => confirmApproval(environment, preview) : undefined,
      },
    );
    if (options.json === true)
      return writeJson(environment, {
        plan,
        run,
        step,
        approved,
        ...(missingApprovals > 0 && { missing: missingApprovals }),
      });
    const verdict = approved ? 'was approved' : 'was refused';
    const result = missingApprovals > 0 ? `has your approval, and needs ${missingApprovals} more` : verdict;
    environment.stdout.write(`${escapeForTerminal(step)} ${result}\n`);
  });
};

export const addAnswerCommands = (plan: Command, environment: CommandEnvironment): void => {
  clientCommand(plan, 'approve')
    .description('approve a step that is waiting for approval')
    .argument('<run>', runHelp)
    .argument('[step]', 'required if several steps are waiting for approval')
    .option(
      '--question <id>',
      'for a step with a rule, without a terminal: approve what this command has shown',
    )
    .action((runOrPlan: string, step: string | undefined, options: AnswerOptions) =>
      answer(environment, 'approve', runOrPlan, step, options),
    );
  clientCommand(plan, 'refuse')
    .description('refuse a step that is waiting for approval, so that it fails')
    .argument('<run>', runHelp)
    .argument('[step]', 'required if several steps are waiting for approval')
    .option('--reason <text>', 'the reason, recorded with the run')
    .action((runOrPlan: string, step: string | undefined, options: AnswerOptions) =>
      answer(environment, 'refuse', runOrPlan, step, options),
    );
};
