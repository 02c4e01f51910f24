/**
 * A run's steps on a shared time axis. Each step lists the targets that need attention (`notable`); a link shows all of them.
 *
 * Positions are percentages of the axis. Elapsed time fills the first `pastWidth` percent, and the rest is for upcoming steps.
 */
import { createContext } from 'preact';
import type { CSSProperties, JSX } from 'preact';
import { useContext, useRef } from 'preact/hooks';
import {
  statusText,
  type PlanRunView,
  type StepRow,
  type TargetRow,
  type RowRange,
} from '../../models/index.ts';
import { barOf, upcomingBar, timeAxisOf, type Bar, type TimeAxis } from '../state/time-axis.ts';
import { useNowMs } from './context.ts';
import { LongList } from './long-list.tsx';
import { LongText } from './long-text.tsx';
import { Output } from './output.tsx';
import { StatusIcon, Status } from './signs.tsx';
import { plural, PageLink, NodeLink } from './texts.tsx';

/** A context, because the axis changes every second and memoized rows must follow it. */
const AxisContext = createContext<TimeAxis>({ startMs: 0, endMs: 1, pastWidth: 100, ticks: [] });

/** For the links in memoized rows. */
const RunContext = createContext({ plan: '', run: '' });

const barStyle = ({ left, width }: Bar): CSSProperties => ({
  left: `${left.toFixed(2)}%`,
  width: `${width.toFixed(2)}%`,
});

interface TimelineProps {
  readonly view: PlanRunView;
  /** The step whose targets are all listed. */
  readonly expandedStep: string | undefined;
  /** Reports which rows of the expanded step's list are needed. They arrive in `view.targets`. */
  readonly onWindowChange: (window: RowRange) => void;
}

/** Returns the previous object if the contents are equal, which avoids rerenders. */
function useStable<Value>(value: Value): Value {
  const kept = useRef(value);
  if (JSON.stringify(kept.current) !== JSON.stringify(value)) kept.current = value;
  return kept.current;
}

export function Timeline({ view, expandedStep, onWindowChange }: TimelineProps): JSX.Element {
  const axis = useStable(timeAxisOf(view, useNowMs()));
  const address = useStable({ plan: view.plan, run: view.run });
  const upcoming = view.steps.filter(({ beganAtMs }) => beganAtMs === undefined);
  // The times of steps are deleted with the run's orders.
  const hasTimes =
    upcoming.length < view.steps.length || (view.endedAtMs === undefined && view.archived === undefined);
  return (
    <AxisContext.Provider value={axis}>
      <section class="timeline" aria-label="Steps">
        {hasTimes && <Scale axis={axis} />}
        {hasTimes && <GridLines axis={axis} />}
        <RunContext.Provider value={address}>
          <ol role="list">
            {view.steps.map((step) => (
              <li key={step.id} class={`step ${step.tone}${step.isInLoop ? ' in-loop' : ''}`}>
                <Step
                  step={step}
                  bar={barOf(step, axis) ?? upcomingBar(upcoming.indexOf(step), upcoming.length, axis)}
                />
                {step.name === expandedStep && view.targets !== undefined ? (
                  <LongList
                    list={view.targets}
                    label={`Nodes in step ${step.name}`}
                    estimatedRowHeight={36}
                    onWindowChange={onWindowChange}
                    draw={drawTarget}
                  />
                ) : (
                  <NotableTargets step={step} />
                )}
                <ExpandLink view={view} step={step} isOpen={step.name === expandedStep} />
                {step.output !== undefined && (
                  <Output of={{ plan: view.plan, run: view.run, step: step.name }} shown={step.output} />
                )}
              </li>
            ))}
          </ol>
        </RunContext.Provider>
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

/** Extends the ticks through all steps. */
const GridLines = ({ axis: { ticks, pastWidth } }: { readonly axis: TimeAxis }): JSX.Element => (
  <div class="lines" aria-hidden="true">
    {ticks.map(({ left, text }) => (
      <span key={text} style={{ left: `${left.toFixed(2)}%` }} />
    ))}
    {pastWidth < 100 && <span class="now" style={{ left: `${pastWidth}%` }} />}
  </div>
);

const hasBegun = ({ beganAtMs, hasStarted }: StepRow): boolean => beganAtMs !== undefined || hasStarted;

/** A step's row: its status counts beside the name, and its duration on the axis. */
const Step = ({ step, bar }: { readonly step: StepRow; readonly bar: Bar | undefined }): JSX.Element => {
  const { name, tone, status, reason, work, counts, notable } = step;
  const isUpcoming = !hasBegun(step);
  const total = targetCountOf(step);
  const hasUnlistedTargets = total > notable.length;
  return (
    <div class="lane whole">
      <div class="label">
        <h2>
          <bdi>{name}</bdi>
        </h2>
        <Status sign={tone}>{status}</Status>
        {!isUpcoming && total > 1 && <StatusBar counts={counts} />}
        {!isUpcoming && hasUnlistedTargets && <Counts step={step} />}
      </div>
      <div class="track">
        {bar !== undefined && <span class={`bar ${isUpcoming ? 'to-come' : tone}`} style={barStyle(bar)} />}
      </div>
      <div class="words">
        {work !== '' && (
          <p class="note">
            {work}
            {isUpcoming && total > 0 && ` on ${plural(total, 'node')}`}
          </p>
        )}
        {reason !== '' && <LongText text={reason} />}
      </div>
    </div>
  );
};

/** Hidden from screen readers, because the same counts follow as text. */
const StatusBar = ({ counts }: Pick<StepRow, 'counts'>): JSX.Element => (
  <span class="shares" aria-hidden="true">
    {counts.map(({ status, tone, count }) => (
      <span key={status} class={`part ${tone}`} style={{ flexGrow: count }} />
    ))}
  </span>
);

const targetCountOf = ({ counts }: StepRow): number => counts.reduce((sum, { count }) => sum + count, 0);

const Counts = ({ step: { name, counts } }: { readonly step: StepRow }): JSX.Element => (
  <ul class="counts" aria-label={`Nodes in step ${name}`}>
    {counts.map(({ status, tone, count }) => (
      <li key={status}>
        <Status sign={tone}>
          {count.toLocaleString('en')} {statusText(status)}
        </Status>
      </li>
    ))}
  </ul>
);

function Target({ target }: { readonly target: TargetRow }): JSX.Element {
  const bar = barOf(target, useContext(AxisContext));
  const address = useContext(RunContext);
  const { node, tone, status, reason, attempt, steps } = target;
  return (
    <div class="lane">
      <div class="label">
        <StatusIcon sign={tone} />
        <span class="name">
          <NodeLink node={node} />
        </span>
        <span class="note">
          {statusText(status)}
          {attempt > 1 && `, attempt ${attempt}`}
        </span>
        {steps !== undefined && (
          <PageLink class="note" to={{ kind: 'plan-run', ...address, step: steps }}>
            Steps<span class="unseen-text"> of {node}</span>
          </PageLink>
        )}
      </div>
      <div class="track">{bar !== undefined && <span class={`bar ${tone}`} style={barStyle(bar)} />}</div>
      {reason !== '' && (
        <div class="words">
          <LongText text={reason} />
        </div>
      )}
    </div>
  );
}

/** Lists nothing until the step has started. */
function NotableTargets({ step }: { readonly step: StepRow }): JSX.Element | null {
  if (!hasBegun(step)) return null;
  return (
    <>
      {step.notable.map((target) => (
        <Target key={target.id} target={target} />
      ))}
    </>
  );
}

const drawTarget = (target: TargetRow): JSX.Element => <Target target={target} />;

interface ExpandLinkProps {
  readonly view: PlanRunView;
  readonly step: StepRow;
  readonly isOpen: boolean;
}

/** Switches between a step's notable targets and all of them. The page's address names the expanded step. */
function ExpandLink({ view: { plan, run }, step, isOpen }: ExpandLinkProps): JSX.Element | null {
  const total = targetCountOf(step);
  // Before a step starts, all its targets look the same.
  if (total === step.notable.length || !hasBegun(step)) return null;
  return (
    <p class="all-targets">
      <PageLink to={{ kind: 'plan-run', plan, run, ...(!isOpen && { step: step.name }) }}>
        {isOpen ? 'Show fewer nodes' : `Show all ${plural(total, 'node')}`}
      </PageLink>
    </p>
  );
}
