/** The form that starts a published plan. Its fields follow from the types of the plan's parameters. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { WhenFetched, Problems, useApiResult } from '../parts/answers.tsx';
import { Heading } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { Section } from '../parts/section.tsx';
import { TextBox } from '../parts/text-box.tsx';
import { plural, NameList } from '../parts/texts.tsx';
import { addressOf } from '../state/address.ts';
import { callApi, isUnanswered, type ApiResult } from '../state/api.ts';
import { Drafts } from '../state/drafts.ts';
import {
  carriedOver,
  inputsOf,
  overriddenDefaults,
  isRequired,
  parametersOf,
  valueText,
  type FormParameter,
} from '../state/plan-form.ts';
import type { PublishedPlan } from './published.tsx';
import type { RunParameter, ViewOf } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Status } from '../parts/signs.tsx';
import {
  entryErrorsOf,
  errorsOf,
  lineBreakText,
  requirementOf,
  type FormErrors,
} from '../state/form-texts.ts';

interface Preview {
  readonly nodes: readonly string[];
  readonly nodeCount: number;
  readonly isShortened: boolean;
  readonly steps: readonly {
    readonly name: string;
    readonly work: string;
    readonly targets: readonly string[];
    readonly targetCount: number;
  }[];
}

const pathOf = (plan: string): string => `/plans/${encodeURIComponent(plan)}`;

/** `from`: the run whose parameters fill the form. */
export const StartPage = ({
  plan,
  from,
}: {
  readonly plan: string;
  readonly from?: string | undefined;
}): JSX.Element => (
  <>
    <PlanTabs current="published" />
    <header class="summary">
      <Heading title={`Start ${plan}`}>
        Start <bdi>{plan}</bdi>
      </Heading>
    </header>
    <WhenFetched answer={useApiResult<PublishedPlan>(pathOf(plan))}>
      {(published) =>
        from === undefined ? (
          <StartForm published={published} earlier={[]} from={undefined} />
        ) : (
          <RunAgain published={published} run={from} />
        )
      }
    </WhenFetched>
  </>
);

/** Explains where the form's values come from. */
const originText = (
  run: string,
  earlier: ViewOf<'plan-run'> | undefined,
  published: PublishedPlan,
): string => {
  const version = earlier?.publication?.version;
  if (version === undefined) return `The parameters of run ${run} are not available.`;
  const dryRunNote = earlier?.isNoop === true ? ', which was a dry run' : '';
  const origin = `The values are those of run ${run}${dryRunNote}.`;
  if (version === published.version) return origin;
  const names = overriddenDefaults(published.parameters, earlier?.parameters ?? []);
  const defaultsNote =
    names.length === 0 ? '' : ` Its defaults now differ from that run in: ${names.join(', ')}.`;
  return `${origin} The plan has been published again since then.${defaultsNote}`;
};

/** The values come from the stored run and never from the URL, so that a link cannot supply or reveal any. */
function RunAgain({
  published,
  run,
}: {
  readonly published: PublishedPlan;
  readonly run: string;
}): JSX.Element | null {
  // Only the run's parameters are needed, so request no rows of targets.
  const shown = useTopic({ kind: 'plan-run', plan: published.plan, run, window: { from: 0, count: 0 } });
  const isLoading = shown.kind === 'asked';
  if (isLoading) return null;
  const earlier = shown.kind === 'view' ? shown.view : undefined;
  return (
    <>
      <p class="summary">{originText(run, earlier, published)}</p>
      {/* The key resets the form's fields if the run becomes available later. */}
      <StartForm
        key={earlier?.publication?.version}
        published={published}
        earlier={earlier?.parameters ?? []}
        from={run}
      />
    </>
  );
}

const invalidValuesStatus = 422;

interface Submission {
  /** The pressed button's value: 'preview', 'noop' or 'start'. */
  readonly action: string;
  readonly parameters: object;
  readonly id: string;
  /** An earlier attempt has had no clear answer, and may have started a run. */
  readonly isRetry: boolean;
  readonly seenPreview: Preview | undefined;
}

const hasOtherTargets = (seen: Preview | undefined, preview: Preview): boolean => {
  const targetsOf = ({ nodes, nodeCount, steps }: Preview): string =>
    JSON.stringify([
      nodes,
      nodeCount,
      steps.map(({ name, targets, targetCount }) => [name, targets, targetCount]),
    ]);
  return seen !== undefined && targetsOf(seen) !== targetsOf(preview);
};

/**
 * Requests a preview, or starts a run, of the publication that the form shows. Targets that the user has not seen lead only to the preview.
 */
const postForm = async (
  { plan, publishedAt }: PublishedPlan,
  { action, parameters, id, isRetry, seenPreview }: Submission,
): Promise<ApiResult<Preview | { run: string }>> => {
  const body = { parameters, publishedAt, noop: action === 'noop' };
  // A preview finds invalid values first, so that a typo is not recorded as a denied request.
  const preview = await callApi<Preview>(`${pathOf(plan)}/preview`, { body });
  const needsReview = preview.ok
    ? hasOtherTargets(seenPreview, preview.value)
    : preview.status === invalidValuesStatus || (preview.reason === 'plan_replaced' && !isRetry);
  // After an unanswered preview, it is still certain that nothing has started.
  const isInOutage = !preview.ok && isUnanswered(preview) && !isRetry;
  if (action === 'preview' || needsReview || isInOutage) return preview;
  return callApi<{ run: string }>(`${pathOf(plan)}/runs`, {
    body,
    idempotencyKey: `${id} ${action}`,
  });
};

const noErrors: FormErrors = { fields: new Map(), others: [] };
const errorOf = (text: string): FormErrors => ({ ...noErrors, others: [text] });

const drafts = new Drafts<{
  readonly parameters: readonly FormParameter[];
  readonly inputs: ReadonlyMap<string, string>;
}>();

function StartForm({
  published: firstShown,
  earlier,
  from,
}: {
  readonly published: PublishedPlan;
  readonly earlier: readonly RunParameter[];
  readonly from: string | undefined;
}): JSX.Element {
  // The page fetches the plan again after a lost connection, but the form must not change without a word.
  const [published, setPublished] = useState(firstShown);
  const { plan, version, by, commit, description, parameters, fixed, mayStart } = published;
  const formId = addressOf({ kind: 'start', plan, ...(from !== undefined && { from }) });
  const [notice, setNotice] = useState(() => drafts.noticeOf(formId));
  const [{ inputs, dropped }, setContent] = useState(() => {
    const draft = drafts.get(formId);
    return draft === undefined
      ? inputsOf(parameters, earlier, fixed)
      : carriedOver(draft.parameters, draft.inputs, parameters);
  });
  // The idempotency key lasts until a value changes, so that a retry after a lost response starts no second run.
  const [submissionId, setSubmissionId] = useState(() => crypto.randomUUID());
  const [unansweredId, setUnansweredId] = useState<string>();
  const [isBusy, setIsBusy] = useState(false);
  const [errors, setErrors] = useState(noErrors);
  /** The fields that were changed since the last submission. Their errors are hidden. */
  const [editedFields, setEditedFields] = useState<ReadonlySet<string>>(new Set());
  const [preview, setPreview] = useState<Preview>();

  // Focus the first required field initially, and the first invalid one after each submission.
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector<HTMLElement>('[required]')?.focus(), []);
  useEffect(() => {
    // The Enter key submits a long form from its top, where other errors are out of sight.
    form.current?.querySelector('.unseen')?.scrollIntoView({ block: 'center' });
    form.current?.querySelector<HTMLElement>('[aria-invalid=true]')?.focus();
  }, [errors, isBusy]);

  const showErrors = (found: FormErrors): void => {
    setErrors(found);
    setEditedFields(new Set());
  };
  const change = (name: string, text: string): void => {
    const changed = new Map([...inputs, [name, text]]);
    setContent({ inputs: changed, dropped });
    drafts.keep(
      formId,
      { parameters, inputs: changed },
      [...changed.keys()].filter((one) => changed.get(one) !== ''),
    );
    setSubmissionId(crypto.randomUUID());
    setEditedFields(new Set([...editedFields, name]));
    setPreview(undefined);
  };
  const showNewVersion = async (): Promise<void> => {
    const answer = await callApi<PublishedPlan>(pathOf(plan));
    if (!answer.ok) return showErrors({ ...noErrors, others: answer.problems });
    setPublished(answer.value);
    setContent(carriedOver(parameters, inputs, answer.value.parameters));
    setPreview(undefined);
    showErrors(
      errorOf(
        `Nothing was started, because ${plan} has been published again. The form now shows version ${answer.value.version}: check it, and preview it again.`,
      ),
    );
  };
  const showStarted = (run: string): void => {
    drafts.discard(formId);
    setNotice(undefined);
    // Back then leads to a form with this run's values.
    if (form.current !== null) history.replaceState(null, '', addressOf({ kind: 'start', plan, from: run }));
    location.hash = addressOf({ kind: 'plan-run', plan, run });
  };
  const send = async (action: string): Promise<void> => {
    const isRetry = unansweredId === submissionId;
    const answer = await postForm(published, {
      action,
      parameters: parametersOf(parameters, inputs),
      id: submissionId,
      isRetry,
      seenPreview: preview,
    });
    if (!answer.ok) {
      if (answer.reason === 'plan_replaced') return showNewVersion();
      if (isUnanswered(answer)) setUnansweredId(submissionId);
      const found = errorsOf(parameters, answer.problems);
      const hasStartedNothing = action !== 'preview' && !isUnanswered(answer) && !isRetry;
      return showErrors(
        hasStartedNothing && found.others.length > 0
          ? { ...found, others: ['Nothing was started.', ...found.others] }
          : found,
      );
    }
    const { value } = answer;
    showErrors(noErrors);
    if ('run' in value) return showStarted(value.run);
    setPreview(value);
    if (action !== 'preview' && hasOtherTargets(preview, value))
      showErrors(
        errorOf(
          'The targets have changed since the preview, so nothing was started. Check the new preview below, and start again.',
        ),
      );
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const found = entryErrorsOf(parameters, inputs);
    if (found.fields.size > 0) return showErrors(found);
    setIsBusy(true);
    void send(event.submitter?.getAttribute('value') ?? 'preview').finally(() => setIsBusy(false));
  };
  return (
    <>
      <form ref={form} noValidate class="start" onSubmit={submit}>
        {description !== undefined && <p dir="auto">{description}</p>}
        <p class="note">
          Version {version}, published by <bdi>{by}</bdi>
          {commit !== undefined && ` from commit ${commit}`}
          {Object.entries(fixed).map(([name, value]) => `; ${name} is ${valueText(value)}`)}
        </p>
        {notice !== undefined && <p class="warning">{notice}</p>}
        {dropped.length > 0 && (
          <p class="warning">
            Not copied, because this form cannot hold the earlier value: {dropped.join(', ')}.
          </p>
        )}
        <fieldset disabled={isBusy || !mayStart}>
          {parameters.map((parameter) => (
            <Field
              key={parameter.name}
              parameter={parameter}
              text={inputs.get(parameter.name) ?? ''}
              error={editedFields.has(parameter.name) ? undefined : errors.fields.get(parameter.name)}
              change={(text) => change(parameter.name, text)}
            />
          ))}
          {errors.others.length > 0 && <Problems problems={errors.others} />}
          {mayStart && (
            <p class="ways">
              {/* The Enter key presses the first button, so the harmless Preview comes first. */}
              <button value="preview">Preview</button>
              <button value="noop">Dry run (noop)</button>
              <button value="start" class="main">
                Start
              </button>
            </p>
          )}
        </fieldset>
        {!mayStart && <p>You do not have permission to start this plan.</p>}
      </form>
      <div role="status">{preview !== undefined && <Steps preview={preview} />}</div>
    </>
  );
}

interface FieldProps {
  readonly parameter: FormParameter;
  readonly text: string;
  readonly error: string | undefined;
  readonly change: (text: string) => void;
}

const formatHints = {
  lines: ' Enter one per line, or a JSON list.',
  json: ' Enter it as JSON.',
  choice: '',
  number: '',
  text: '',
};

function Field({ parameter, text, error, change }: FieldProps): JSX.Element {
  const { name, description, input } = parameter;
  const { kind, choices = [], what: typeText } = input;
  const required = isRequired(parameter);
  const emptyLabel = 'default' in parameter ? `Default: ${valueText(parameter.default)}` : 'None';
  // An instruction such as 'Enter a whole number.' If the type is too complex for one, the exact type is shown below the field.
  const requirement = requirementOf(typeText);
  const isFormatObvious = kind === 'choice' || typeText === 'a string' || typeText === 'anything';
  const formatHint = isFormatObvious ? '' : `${requirement ?? ''}${formatHints[kind]}`;
  const lineBreakHint = kind === 'text' ? lineBreakText(text) : '';
  const common = {
    id: `field-${name}`,
    'aria-describedby': `hint-${name} rule-${name}`,
    'aria-invalid': error !== undefined,
    required,
    value: text,
    onInput: (event: { readonly currentTarget: { readonly value: string } }) =>
      change(event.currentTarget.value),
  };
  const textProps = { ...common, placeholder: required ? '' : emptyLabel, spellcheck: false };
  return (
    <div class="field">
      <label for={common.id}>
        {name}
        {!required && <span class="note"> (optional)</span>}
      </label>
      <p id={`hint-${name}`} class="note" dir="auto">
        {description}
      </p>
      {kind === 'choice' && (
        <select {...common}>
          <option value="">{required ? 'Choose…' : emptyLabel}</option>
          {choices.map((choice, index) => (
            <option key={index} value={index}>
              {valueText(choice)}
            </option>
          ))}
        </select>
      )}
      {(kind === 'lines' || kind === 'json') && <textarea {...textProps} rows={3} />}
      {kind === 'text' && <TextBox {...textProps} autocapitalize="none" autocomplete="off" />}
      {/* With type="number", a mistyped number would be reported as empty, and the default used. */}
      {kind === 'number' && <input {...textProps} type="text" autocapitalize="none" autocomplete="off" />}
      <p id={`rule-${name}`} class="note">
        {error === undefined ? (
          `${formatHint} ${lineBreakHint}`.trim() || undefined
        ) : (
          <span role="alert">
            <Status sign="bad">{error}</Status>
          </span>
        )}
      </p>
      {requirement === undefined && (
        <details class="note">
          <summary>Exact format</summary>
          <code>{typeText}</code>
        </details>
      )}
    </div>
  );
}

const Steps = ({
  preview: { steps, nodeCount, isShortened },
}: {
  readonly preview: Preview;
}): JSX.Element => (
  <Section
    title={`Preview: ${plural(nodeCount, 'node')}${isShortened ? ' (shortened)' : ''}`}
    rows={steps.map((step) => ({ ...step, id: step.name }))}
    emptyText=""
  >
    {({ name, work, targets, targetCount }) => (
      <div class="entry">
        <h3>
          <bdi>{name}</bdi>
        </h3>
        <div class="why">
          <p dir="auto">{work}</p>
          {targetCount > 0 && (
            <p class="note">
              On <NameList names={{ total: targetCount, first: targets }} />
            </p>
          )}
        </div>
      </div>
    )}
  </Section>
);
