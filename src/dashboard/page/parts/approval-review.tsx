/** What an approver sees in the dialog: a summary that fits on a phone, and a button that expands it to all details of the run. */
import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ApprovalReview, PendingApproval } from '../../models/index.ts';
import { StatusIcon } from './signs.tsx';
import { Ago, plural } from './texts.tsx';

const summaryParametersMax = 4;
const summaryStepsMax = 2;

export const RequestSummary = ({
  approval: { requester, triggeredBy, plan, isNoop, resumes, askedAtMs },
}: {
  readonly approval: PendingApproval;
}): JSX.Element => (
  <p class="request">
    <strong>
      <bdi>{requester}</bdi>
    </strong>
    {triggeredBy !== undefined && (
      <>
        , triggered by{' '}
        <strong>
          <bdi>{triggeredBy}</bdi>
        </strong>
        ,
      </>
    )}{' '}
    requests {resumes !== undefined && 'to resume '}
    {isNoop && 'a dry run of '}
    <strong>
      <bdi>{plan}</bdi>
    </strong>
    <span class="since">
      {' '}
      · <Ago atMs={askedAtMs} />
    </span>
  </p>
);

export const Warnings = ({ warnings }: Pick<PendingApproval, 'warnings'>): JSX.Element | null =>
  warnings.length === 0 ? null : (
    <ul class="warning">
      {warnings.map((text) => (
        <li key={text} class="brief">
          <StatusIcon sign="caution" /> Warning: {text}.
        </li>
      ))}
    </ul>
  );

const row = (name: string, value: ComponentChildren): JSX.Element => (
  <tr key={name}>
    <th scope="row">
      <span class="brief">{name}</span>
    </th>
    <td>
      <bdi class="brief">{value}</bdi>
    </td>
  </tr>
);

/** While the review is collapsed, CSS limits its `.brief` elements to a few lines. Returns whether that hides any text. */
function useHasTruncatedText(element: { readonly current: HTMLElement | null }): boolean {
  const [hasTruncatedText, setHasTruncatedText] = useState(false);
  useLayoutEffect(() => {
    const texts = Array.from(element.current?.querySelectorAll('.brief') ?? []);
    const observer = new ResizeObserver(() =>
      setHasTruncatedText(texts.some((text) => text.scrollHeight > text.clientHeight + 1)),
    );
    for (const text of texts) observer.observe(text);
    return () => observer.disconnect();
  }, []);
  return hasTruncatedText;
}

/** For example, 'Show 2 more parameters, full texts, all steps'. */
const expandLabel = (hiddenParameterCount: number, hasTruncatedText: boolean): string => {
  const hiddenParts: string[] = [];
  if (hiddenParameterCount > 0) hiddenParts.push(plural(hiddenParameterCount, 'more parameter'));
  if (hasTruncatedText) hiddenParts.push('full texts');
  hiddenParts.push('all steps');
  return `Show ${hiddenParts.join(', ')}`;
};

/** `children` are shown only when the review is expanded, below the steps. */
export function Review({
  review,
  children,
}: {
  readonly review: ApprovalReview;
  readonly children: ComponentChildren;
}): JSX.Element {
  const { question, parameters, nodes, next, needs: approvalRule, warnings } = review;
  const element = useRef<HTMLDivElement>(null);
  const [isExpanded, setIsExpanded] = useState(false);
  const hasTruncatedText = useHasTruncatedText(element);
  const shownParameters = isExpanded ? parameters : parameters.slice(0, summaryParametersMax);
  // A run from a file records no parameters, so the summary shows its first steps instead, which contain the values.
  const summarizesSteps = !isExpanded && parameters.length === 0;
  const stepsOnNodes = review.steps.filter(({ targets }) => targets.length > 0);
  const summarySteps = summarizesSteps ? stepsOnNodes.slice(0, summaryStepsMax) : [];
  return (
    <div ref={element} class={isExpanded ? 'review' : 'review collapsed'}>
      <p id="question-text" class="brief" dir="auto">
        {question}
      </p>
      <RequestSummary approval={review} />
      <Warnings warnings={warnings} />
      <table class="pairs" aria-label="Request">
        <tbody class="parameters">
          {shownParameters.map(({ name, text }) => row(name, <code>{text}</code>))}
        </tbody>
        <tbody>
          {review.resumes !== undefined && row('Resumes', review.resumes)}
          {summarySteps.map((step) => row(`Step ${step.name}`, step.work))}
          {nodes.total > 0 && row(plural(nodes.total, 'node'), nodes.text)}
          {row('Next', next)}
          {approvalRule !== undefined && row('Rule', approvalRule)}
        </tbody>
      </table>
      <button
        type="button"
        class="quiet"
        aria-expanded={isExpanded}
        onClick={() => setIsExpanded(!isExpanded)}
      >
        {isExpanded ? 'Show less' : expandLabel(parameters.length - shownParameters.length, hasTruncatedText)}
      </button>
      {isExpanded && (
        <>
          <Steps review={review} />
          {children}
        </>
      )}
    </div>
  );
}

/** `terms` are phrases that describe the conditions and limits of the run or of a step. A step without targets is an approval. */
const Steps = ({ review: { steps, terms } }: { readonly review: ApprovalReview }): JSX.Element => (
  <>
    {steps.map(({ name, work, targets, terms: stepTerms, ifFails = 'unknown' }) => (
      <table key={name} class="pairs">
        <caption>
          Step <bdi>{name}</bdi>
        </caption>
        <tbody>
          {row('Work', work)}
          {stepTerms.length > 0 && row('Runs', stepTerms.join('; '))}
          {row(targets.length === 0 && work.startsWith('ask: ') ? 'If refused' : 'If it fails', ifFails)}
          {targets.length > 0 && row(plural(targets.length, 'node'), targets.join(', '))}
        </tbody>
      </table>
    ))}
    <p class="note">{terms.join('; ')}. An approval cannot be undone.</p>
  </>
);
