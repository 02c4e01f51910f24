/** Action buttons and their confirmation dialog, which explains the effect and shows the equivalent command. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { shellWord } from '../../../lib/values/index.ts';
import type { Action } from '../../models/index.ts';
import { initialText, withInput } from '../state/action-input.ts';
import { Drafts } from '../state/drafts.ts';
import type { ActionResult } from '../state/live.ts';
import { usePage } from './context.ts';
import { Status } from './signs.tsx';
import { TextBox } from './text-box.tsx';
import { PageLink } from './texts.tsx';
import { Review, Warnings } from './approval-review.tsx';
import { addressOf } from '../state/address.ts';

interface ActionsProps {
  readonly actions: readonly Action[];
  /** Highlights the first action as the recommended one. */
  readonly highlightsFirst?: boolean;
}

export const Actions = ({ actions, highlightsFirst = false }: ActionsProps): JSX.Element | null => {
  const { openActionDialog } = usePage();
  if (actions.length === 0) return null;
  return (
    <span class="actions">
      {actions.map((action, index) => (
        <button
          key={action.label}
          type="button"
          class={highlightsFirst && index === 0 ? 'main' : undefined}
          aria-haspopup="dialog"
          onClick={() => openActionDialog(action)}
        >
          <bdi>{action.label}…</bdi>
        </button>
      ))}
    </span>
  );
};

/** The equivalent command, including the text that the user has typed. */
const commandOf = ({ command, text }: Action, typed: string): string | undefined => {
  if (command === undefined || text === undefined) return command;
  const lastArgument = typed === '' ? text.label.toUpperCase() : shellWord(typed);
  return [command, text.option, lastArgument].filter((part) => part !== undefined).join(' ');
};

type Progress = { readonly kind: 'asking' } | { readonly kind: 'doing' } | ActionResult;

interface ActionDialogProps {
  readonly action: Action;
  readonly close: () => void;
}

const drafts = new Drafts<string>();

/** Stays open until it is closed or the user navigates, whatever changes on the page behind it. */
export function ActionDialog({ action, close }: ActionDialogProps): JSX.Element {
  const { live } = usePage();
  const dialog = useRef<HTMLDialogElement>(null);
  const [progress, setProgress] = useState<Progress>({ kind: 'asking' });
  const formId = JSON.stringify({ ...action.request, text: undefined });
  const [draftNotice] = useState(() => drafts.noticeOf(formId));
  const [text, setText] = useState(drafts.get(formId) ?? initialText(action));
  const [forMs, setForMs] = useState(action.spans?.[0]?.ms ?? 0);
  const [warnings, setWarnings] = useState(action.warnings ?? []);
  useEffect(() => dialog.current?.showModal(), []);

  const change = (typed: string): void => {
    setText(typed);
    drafts.keep(formId, typed, typed === '' ? [] : [action.text?.label ?? '']);
  };
  // Navigation removes the dialog without this event, so the draft then stays.
  const onClose = (): void => {
    drafts.discard(formId);
    close();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    setProgress({ kind: 'doing' });
    const seenWarnings = [...warnings, ...(action.review?.warnings ?? [])];
    void live.act(withInput(action, { text, forMs }, live.nowMs()), seenWarnings).then((result) => {
      setProgress(result);
      if (result.kind !== 'done') return;
      if (result.isHeld !== true) drafts.discard(formId);
      // The dialog stays open for a new warning.
      if (result.warnings !== undefined) return setWarnings([...warnings, ...result.warnings]);
      if (result.opens === undefined || dialog.current === null) return;
      dialog.current.close();
      location.hash = addressOf({ kind: 'plan-run', ...result.opens });
    });
  };
  const isHeld = progress.kind === 'done' && progress.isHeld === true;
  const isDone = progress.kind === 'done' && !isHeld;
  // After a new warning, the viewer confirms the same action again.
  const choices = isHeld && progress.warnings === undefined ? action.choices : undefined;
  const command = commandOf(action, text);
  const equivalentCommand = command !== undefined && (
    <div>
      <p class="note">Equivalent command:</p>
      <CopyableCommand text={command} />
    </div>
  );
  // Only an approval has a review. It replaces the confirmation text, and includes the command and the warning that it is final.
  const { review } = action;

  return (
    <dialog ref={dialog} onClose={onClose} aria-labelledby="question-title" aria-describedby="question-text">
      <form onSubmit={submit}>
        <h2 id="question-title">
          <bdi>{action.label}</bdi>?
        </h2>
        <div class="dialog-body">
          {review === undefined ? (
            <p id="question-text">{action.question}</p>
          ) : (
            <Review review={review}>{equivalentCommand}</Review>
          )}
          {action.work !== undefined && (
            <ul class="work">
              {action.work.map((line) => (
                <li key={line}>
                  <bdi>{line}</bdi>
                </li>
              ))}
            </ul>
          )}
          {action.isFinal && review === undefined && <p class="note">This cannot be undone.</p>}
          {draftNotice !== undefined && <p class="warning">{draftNotice}</p>}
          {action.text !== undefined && (
            <label>
              {action.text.label}
              <TextBox
                required={action.text.isNeeded}
                value={text}
                onInput={(event) => change(event.currentTarget.value)}
              />
            </label>
          )}
          {action.spans !== undefined && (
            <label>
              Duration
              <select value={forMs} onChange={(event) => setForMs(Number(event.currentTarget.value))}>
                {action.spans.map((span) => (
                  <option key={span.ms} value={span.ms}>
                    {span.text}
                  </option>
                ))}
              </select>
            </label>
          )}
          {review === undefined && equivalentCommand}
        </div>
        <div role="status">
          <Warnings warnings={warnings} />
          {progress.kind === 'doing' && <Status sign="busy">In progress</Status>}
          {progress.kind === 'done' && <Status sign={isHeld ? 'caution' : 'good'}>{progress.text}</Status>}
          {progress.kind === 'done' && progress.opens !== undefined && (
            <p>
              <PageLink to={{ kind: 'plan-run', ...progress.opens }}>Show the run</PageLink>
            </p>
          )}
          {progress.kind === 'failed' && <Status sign="bad">{progress.reason}</Status>}
        </div>
        <div class="answers">
          <button type="button" autofocus onClick={() => dialog.current?.close()}>
            {isDone ? 'Close' : 'Go back'}
          </button>
          {choices !== undefined && <Actions actions={choices} />}
          {!isDone && choices === undefined && (
            <button
              type="submit"
              class={action.isFinal && review === undefined ? 'final' : 'main'}
              disabled={progress.kind === 'doing'}
            >
              <bdi>{action.label}</bdi>
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

/** A command to copy. */
export function CopyableCommand({ text }: { readonly text: string }): JSX.Element {
  const [label, setLabel] = useState('Copy');
  const copy = (): void => {
    navigator.clipboard.writeText(text).then(
      () => setLabel('Copied'),
      () => setLabel('Copy failed: select it manually'),
    );
  };
  return (
    <div class="command">
      <code dir="ltr">{text}</code>
      <button type="button" class="quiet" onClick={copy}>
        {label}
      </button>
    </div>
  );
}
