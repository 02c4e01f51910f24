/** The form that starts a published plan. Its fields follow from the types of the plan's parameters. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { WhenFetched, Problems, useApiResult } from '../parts/answers.tsx';
import { Warnings } from '../parts/approval-review.tsx';
import { Heading } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { Section } from '../parts/section.tsx';
import { plural, NameList, PageLink } from '../parts/texts.tsx';
import { addressOf } from '../state/address.ts';
import { callApi, type ApiResult } from '../state/api.ts';
import { inputsOf, isRequired, parametersOf, valueText, type FormParameter } from '../state/plan-form.ts';
import type { PublishedPlan } from './published.tsx';
import type { RunParameter, ViewOf } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Status } from '../parts/signs.tsx';
import { errorsOf, missingText, requirementOf, type FormErrors } from '../state/form-texts.ts';

interface Preview {
  readonly nodeCount: number;
  readonly isShortened: boolean;
  readonly steps: readonly {
    readonly name: string;
    readonly work: string;
    readonly targets: readonly string[];
    readonly targetCount: number;
  }[];
}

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
    <WhenFetched answer={useApiResult<PublishedPlan>(`/plans/${encodeURIComponent(plan)}`)}>
      {(published) =>
        from === undefined ? (
          <StartForm published={published} earlier={[]} />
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
  const versionNote = version === published.version ? '' : ' The plan has been published again since then.';
  return `The values are those of run ${run}${dryRunNote}.${versionNote}`;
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
      />
    </>
  );
}

const invalidValuesStatus = 422;

/**
 * Requests a preview, or starts a run. `action` is the pressed button's value: 'preview', 'noop' or 'start'. A warning that the user has
 * not seen leads only to the preview.
 */
const postForm = async (
  plan: string,
  action: string,
  parameters: object,
  submissionId: string,
  seenWarnings: readonly string[],
): Promise<ApiResult<Preview | { run: string }>> => {
  const path = `/plans/${encodeURIComponent(plan)}`;
  // A preview finds invalid values first, so that a typo is not recorded as a denied request.
  const preview = await callApi<Preview>(`${path}/preview`, { body: { parameters } });
  if (action === 'preview' || (!preview.ok && preview.status === invalidValuesStatus)) return preview;
  if (preview.ok && preview.warnings?.some((text) => !seenWarnings.includes(text)) === true) return preview;
  return callApi<{ run: string }>(`${path}/runs`, {
    body: { parameters, noop: action === 'noop' },
    idempotencyKey: `${submissionId} ${action}`,
  });
};

const noErrors: FormErrors = { fields: new Map(), others: [] };

function StartForm({
  published,
  earlier,
}: {
  readonly published: PublishedPlan;
  readonly earlier: readonly RunParameter[];
}): JSX.Element {
  const { plan, version, by, commit, description, parameters, fixed, mayStart } = published;
  const { inputs: initialInputs, dropped } = inputsOf(parameters, earlier);
  const [inputs, setInputs] = useState(initialInputs);
  // The idempotency key lasts until a value changes, so that a retry after a lost response starts no second run.
  const [submissionId, setSubmissionId] = useState(() => crypto.randomUUID());
  const [isBusy, setIsBusy] = useState(false);
  const [errors, setErrors] = useState(noErrors);
  /** The fields that were changed since the last submission. Their errors are hidden. */
  const [editedFields, setEditedFields] = useState<ReadonlySet<string>>(new Set());
  const [preview, setPreview] = useState<Preview>();
  const [warnings, setWarnings] = useState<readonly string[]>([]);
  /** A run that has started with a new warning. The page stays, so that the user can read it. */
  const [startedRun, setStartedRun] = useState<string>();

  // Focus the first required field initially, and the first invalid one after each submission.
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector<HTMLElement>('[required]')?.focus(), []);
  useEffect(() => form.current?.querySelector<HTMLElement>('[aria-invalid=true]')?.focus(), [errors]);

  const showErrors = (found: FormErrors): void => {
    setErrors(found);
    setEditedFields(new Set());
  };
  const change = (name: string, text: string): void => {
    setInputs(new Map([...inputs, [name, text]]));
    setSubmissionId(crypto.randomUUID());
    setEditedFields(new Set([...editedFields, name]));
    setPreview(undefined);
    setStartedRun(undefined);
  };
  const send = async (action: string): Promise<void> => {
    const values = parametersOf(parameters, inputs);
    setIsBusy(true);
    const answer = await postForm(plan, action, values, submissionId, warnings);
    setIsBusy(false);
    showErrors(answer.ok ? noErrors : errorsOf(parameters, answer.problems));
    if (!answer.ok) return;
    const { value, warnings: reported = [] } = answer;
    setWarnings(reported);
    if (!('run' in value)) setPreview(value);
    else if (reported.some((text) => !warnings.includes(text))) setStartedRun(value.run);
    else location.hash = addressOf({ kind: 'plan-run', plan, run: value.run });
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const missing = parameters.filter((one) => isRequired(one) && (inputs.get(one.name) ?? '') === '');
    if (missing.length > 0)
      showErrors({ fields: new Map(missing.map((one) => [one.name, missingText(one)])), others: [] });
    else void send(event.submitter?.getAttribute('value') ?? 'preview');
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
        {errors.others.length > 0 && <Problems problems={errors.others} />}
      </form>
      <div role="status">
        <Warnings warnings={warnings} />
        {startedRun !== undefined && (
          <p>
            Run <PageLink to={{ kind: 'plan-run', plan, run: startedRun }}>{startedRun}</PageLink> has
            started.
          </p>
        )}
        {preview !== undefined && <Steps preview={preview} />}
      </div>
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
  lines: ' Enter one per line.',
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
  const formatHint = isFormatObvious ? undefined : `${requirement ?? ''}${formatHints[kind]}`;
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
      {/* With type="number", a mistyped number would be reported as empty, and the default used. */}
      {(kind === 'text' || kind === 'number') && (
        <input {...textProps} type="text" autocapitalize="none" autocomplete="off" />
      )}
      <p id={`rule-${name}`} class="note">
        {error === undefined ? (
          formatHint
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
