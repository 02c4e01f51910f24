/** A run's steps on a shared time axis. Each step lists the targets that need attention; a link shows all of them. */
import { createContext } from 'preact';
import type { CSSProperties, JSX } from 'preact';
import { useContext, useRef } from 'preact/hooks';
import type { PlanRunView, StepRow, TargetRow, Window } from '../../models/index.ts';
import { barOf, barToCome, timeAxisOf, type Bar, type TimeAxis } from '../state/time-axis.ts';
import { useNowMs } from './context.ts';
import { LongList } from './long-list.tsx';
import { LongText } from './long-text.tsx';
import { Output } from './output.tsx';
import { Actions } from './question.tsx';
import { SignOf, Status } from './signs.tsx';
import { plural, To, ToNode } from './texts.tsx';

/** It moves each second, also for rows that have not changed. */
const AxisContext = createContext<TimeAxis>({ startMs: 0, endMs: 1, pastWidth: 100, ticks: [] });

const placed = ({ left, width }: Bar): CSSProperties => ({
  left: `${left.toFixed(2)}%`,
  width: `${width.toFixed(2)}%`,
});

interface TimelineProps {
  readonly view: PlanRunView;
  /** The step whose targets are all listed. */
  readonly open: string | undefined;
  readonly look: (window: Window) => void;
}

/** The same object as before if it has the same contents, so that nothing is drawn again for it. */
function useKept<Value>(value: Value): Value {
  const kept = useRef(value);
  if (JSON.stringify(kept.current) !== JSON.stringify(value)) kept.current = value;
  return kept.current;
}

export function Timeline({ view, open, look }: TimelineProps): JSX.Element {
  const axis = useKept(timeAxisOf(view, useNowMs()));
  const toCome = view.steps.filter(({ beganAtMs }) => beganAtMs === undefined);
  return (
    <AxisContext.Provider value={axis}>
      <section class="timeline" aria-label="Steps">
        <Scale axis={axis} />
        <Lines axis={axis} />
        <ol role="list">
          {view.steps.map((step) => (
            <li key={step.id} class={`step ${step.tone}`}>
              <Step
                step={step}
                bar={barOf(step, axis) ?? barToCome(toCome.indexOf(step), toCome.length, axis)}
              />
              {step.name === open && view.targets !== undefined ? (
                <LongList
                  list={view.targets}
                  label={`Nodes in step ${step.name}`}
                  guess={36}
                  look={look}
                  draw={drawTarget}
                />
              ) : (
                step.beganAtMs !== undefined &&
                step.notable.map((target) => <Target key={target.id} target={target} />)
              )}
              <AllTargets view={view} step={step} isOpen={step.name === open} />
              {step.output !== undefined && (
                <Output of={{ plan: view.plan, run: view.run, step: step.name }} shown={step.output} />
              )}
            </li>
          ))}
        </ol>
      </section>
    </AxisContext.Provider>
  );
}

const Scale = ({ axis: { ticks, pastWidth } }: { readonly axis: TimeAxis }): JSX.Element => (
  <div class="scale" aria-hidden="true">
    {ticks.map(({ left, text }) => (
      <span key={text} style={{ left: `${left.toFixed(2)}%` }}>
        {text}
      </span>
    ))}
    {pastWidth < 100 && (
      <span class="now" style={{ left: `${pastWidth}%` }}>
        now
      </span>
    )}
  </div>
);

/** Carries the ticks down through all steps. */
const Lines = ({ axis: { ticks, pastWidth } }: { readonly axis: TimeAxis }): JSX.Element => (
  <div class="lines" aria-hidden="true">
    {ticks.map(({ left, text }) => (
      <span key={text} style={{ left: `${left.toFixed(2)}%` }} />
    ))}
    {pastWidth < 100 && <span class="now" style={{ left: `${pastWidth}%` }} />}
  </div>
);

/** On the axis there is only time. How many nodes stand how is beside the name. */
const Step = ({ step, bar }: { readonly step: StepRow; readonly bar: Bar | undefined }): JSX.Element => {
  const { name, tone, status, reason, work, counts, notable, actions, beganAtMs } = step;
  const isToCome = beganAtMs === undefined;
  const total = countOf(step);
  return (
    <div class="lane whole">
      <div class="label">
        <h2>
          <bdi>{name}</bdi>
        </h2>
        <Status sign={tone}>{status}</Status>
        {!isToCome && total > 1 && <Shares counts={counts} />}
        {!isToCome && total > notable.length && <Counts step={step} />}
      </div>
      <div class="track">
        {bar !== undefined && <span class={`bar ${isToCome ? 'to-come' : tone}`} style={placed(bar)} />}
      </div>
      <div class="words">
        {work !== '' && (
          <p class="note">
            {work}
            {isToCome && total > 0 && ` on ${plural(total, 'node')}`}
          </p>
        )}
        {reason !== '' && <LongText text={reason} />}
        {actions.length > 0 && (
          <p class="ways">
            <Actions actions={actions} />
          </p>
        )}
      </div>
    </div>
  );
};

/** The counts in words are below it, or the nodes themselves. */
const Shares = ({ counts }: Pick<StepRow, 'counts'>): JSX.Element => (
  <span class="shares" aria-hidden="true">
    {counts.map(({ status, tone, count }) => (
      <span key={status} class={`part ${tone}`} style={{ flexGrow: count }} />
    ))}
  </span>
);

const countOf = ({ counts }: StepRow): number => counts.reduce((sum, { count }) => sum + count, 0);

const Counts = ({ step: { name, counts } }: { readonly step: StepRow }): JSX.Element => (
  <ul class="counts" aria-label={`Nodes in step ${name}`}>
    {counts.map(({ status, tone, count }) => (
      <li key={status}>
        <Status sign={tone}>
          {count.toLocaleString('en')} {status}
        </Status>
      </li>
    ))}
  </ul>
);

function Target({ target }: { readonly target: TargetRow }): JSX.Element {
  const bar = barOf(target, useContext(AxisContext));
  const { node, tone, status, reason, attempt } = target;
  return (
    <div class="lane">
      <div class="label">
        <SignOf sign={tone} />
        <span class="name">
          <ToNode node={node} />
        </span>
        <span class="note">
          {status}
          {attempt > 1 && `, attempt ${attempt}`}
        </span>
      </div>
      <div class="track">{bar !== undefined && <span class={`bar ${tone}`} style={placed(bar)} />}</div>
      {reason !== '' && (
        <div class="words">
          <LongText text={reason} />
        </div>
      )}
    </div>
  );
}

const drawTarget = (target: TargetRow): JSX.Element => <Target target={target} />;

interface AllTargetsProps {
  readonly view: PlanRunView;
  readonly step: StepRow;
  readonly isOpen: boolean;
}

function AllTargets({ view: { plan, run }, step, isOpen }: AllTargetsProps): JSX.Element | null {
  const total = countOf(step);
  // What is to come is alike for all of them.
  if (total === step.notable.length || step.beganAtMs === undefined) return null;
  return (
    <p class="all-targets">
      <To place={{ kind: 'plan-run', plan, run, ...(!isOpen && { step: step.name }) }}>
        {isOpen ? 'Show fewer nodes' : `Show all ${plural(total, 'node')}`}
      </To>
    </p>
  );
}
