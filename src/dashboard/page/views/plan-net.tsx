/**
 * A plan run drawn as a Petri net. Each step is a lane: a row of places, one for each stage of the work. The step's nodes are tokens that
 * move along it. A marking is the number of tokens in each place, and a firing is a move between places, which the drawing animates.
 */
import type { JSX } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { lanePlaces } from '../../models/index.ts';
import type { Lane, PlanNetView } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { LongText } from '../parts/long-text.tsx';
import { NetDrawing } from '../parts/net-drawing.tsx';
import { Empty, Heading, WhenLoaded } from '../parts/notices.tsx';
import { Announcement } from '../parts/announcement.tsx';
import { Section } from '../parts/section.tsx';
import { useViewport } from '../parts/viewport.ts';
import { Status } from '../parts/signs.tsx';
import { NameList, PageLink } from '../parts/texts.tsx';
import { laneLayout, placeNames, shapeId } from '../state/lane-layout.ts';
import { firingsBetween } from '../state/lane-moves.ts';
import { shapesWithin, type Firing } from '../state/net-shapes.ts';
import { eventColumns } from './cluster.tsx';

interface PlanNetPageProps {
  readonly plan: string;
  readonly run: string;
}

export function PlanNetPage({ plan, run }: PlanNetPageProps): JSX.Element {
  const shown = useTopic({ kind: 'plan-net', plan, run });
  return (
    <WhenLoaded shown={shown} title={plan}>
      {(view) => (
        <>
          <header class="summary">
            <p class="above">
              <Status sign={view.tone}>{view.status}</Status>
            </p>
            <Heading title={`${view.title} as a net: ${view.status}`}>
              <bdi>{view.title}</bdi> as a net
            </Heading>
            {view.cause !== undefined && (
              <div class="explanation">
                <LongText text={view.cause} />
              </div>
            )}
            <p>
              <PageLink to={{ kind: 'plan-run', plan, run }}>Show the timeline</PageLink>
            </p>
          </header>
          {view.isKnown ? (
            <PlanNet view={view} />
          ) : (
            <Empty title="Run not found">
              <p>
                Only a plan’s most recent runs are kept. This one may have been deleted, or you may lack
                permission to see it.
              </p>
            </Empty>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

/** The latest firings, inferred from changes of the lanes. The array keeps its identity until there are new ones. */
const useFired = (lanes: readonly Lane[]): readonly Firing[] => {
  const before = useRef(lanes);
  const fired = useRef<readonly Firing[]>([]);
  if (before.current !== lanes) {
    const firings = firingsBetween(before.current, lanes);
    if (firings.length > 0) fired.current = firings;
    before.current = lanes;
  }
  return fired.current;
};

const markingOf = (lanes: readonly Lane[]): ReadonlyMap<string, number> =>
  new Map(
    lanes.flatMap(({ id, tokens }) =>
      lanePlaces.map((place) => [shapeId(id, place), tokens[place].total] as const),
    ),
  );

function PlanNet({ view }: { readonly view: PlanNetView }): JSX.Element {
  const { plan, run, lanes, latest } = view;
  const [newest] = latest;
  return (
    <>
      <Lanes plan={plan} run={run} lanes={lanes} />
      <p class="note">
        Each dot is a node, and larger groups are shown as a number. Dashed lines show which steps must finish
        before another starts.
      </p>
      <Announcement text={newest && `${newest.who} ${newest.text}`} />
      {latest.length > 0 && (
        <Section title="Recent events" rows={latest} emptyText="Nothing yet.">
          {eventColumns}
        </Section>
      )}
      <Section title="Nodes by step" rows={lanes} emptyText="The plan has no steps.">
        {(lane) => <NodesByPlace lane={lane} />}
      </Section>
    </>
  );
}

interface LanesProps extends Pick<PlanNetView, 'plan' | 'run' | 'lanes'> {}

function Lanes({ plan, run, lanes }: LanesProps): JSX.Element {
  const frame = useRef<HTMLDivElement>(null);
  const { width, visibleArea } = useViewport(frame);
  // The layout depends only on the width, and on each step's dependencies (`gates`), whether it is an approval, and its concurrency.
  const layoutKey = JSON.stringify([
    width,
    lanes.map(({ id, gates, isQuestion, atOnce }) => [id, gates, isQuestion, atOnce]),
  ]);
  const drawing = useMemo(() => laneLayout(lanes, width), [layoutKey]);
  const shapes = useMemo(
    () => shapesWithin(drawing, { ...visibleArea, left: 0, right: width }),
    [drawing, visibleArea],
  );
  const marking = useMemo(() => markingOf(lanes), [lanes]);
  const fired = useFired(lanes);
  const { laneHeight, text: labelArea, height } = drawing;
  const areLabelsAboveLanes = labelArea.height > 0;
  const first = Math.max(0, Math.floor(visibleArea.top / laneHeight));
  const visibleLanes = lanes.slice(first, Math.ceil(visibleArea.bottom / laneHeight));
  return (
    <div class={areLabelsAboveLanes ? 'lanes narrow' : 'lanes'} ref={frame} style={{ height: `${height}px` }}>
      <svg
        width={width}
        height={height}
        viewBox={`0 0 ${width} ${height}`}
        role="img"
        aria-label={`The net of ${plan}. “Nodes by step” below has the same information as text.`}
      >
        <NetDrawing shapes={shapes} marking={marking} fired={fired} />
      </svg>
      <ol role="list" aria-label="Steps">
        {visibleLanes.map((lane, index) => (
          <li
            key={lane.id}
            aria-setsize={lanes.length}
            aria-posinset={first + index + 1}
            style={{ top: `${(first + index) * laneHeight}px`, height: `${laneHeight}px` }}
          >
            <div class="lane-text" style={{ width: `${labelArea.width}px` }}>
              <h2>
                <PageLink to={{ kind: 'plan-run', plan, run, step: lane.id }}>
                  <bdi>{lane.id}</bdi>
                </PageLink>
              </h2>
              <Status sign={lane.tone}>{lane.status}</Status>
              <p class="note">{lane.begins}</p>
              <p class="note work">{lane.work}</p>
            </div>
          </li>
        ))}
      </ol>
    </div>
  );
}

/** The marking in words, with the names of the nodes. */
const NodesByPlace = ({ lane }: { readonly lane: Lane }): JSX.Element => (
  <dl class="who-is-where">
    <dt>
      <bdi>{lane.id}</bdi>
    </dt>
    {lanePlaces
      .filter((place) => lane.tokens[place].total > 0)
      .map((place) => (
        <dd key={place}>
          <span class="note">{placeNames(lane)[place]}:</span> <NameList names={lane.tokens[place]} />
          {place === 'atWork' && lane.atWorkDetail !== '' && ` (${lane.atWorkDetail})`}
        </dd>
      ))}
    {lane.reason !== '' && <dd>{lane.reason}</dd>}
  </dl>
);
