/**
 * Draws a Petri net and its tokens. When a transition fires, it is briefly highlighted and the tokens move. A flight is the animation of
 * tokens along one arc.
 */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { shortened } from '../../../lib/values/index.ts';
import type { ArcShape, NetShapes, PlaceShape, Point, TransitionShape } from '../../models/index.ts';
import { flightsOf, pathThrough, keyframesOf, type Firing, type Flight } from '../state/net-shapes.ts';

/** The duration of each half of a token's move: to the transition, and on to the next place. */
const flightMs = 320;
const highlightMs = 1800;
/** More dots at once would be a blur, and slow. */
const flightsMax = 60;
/** More tokens than this are shown as a number. */
const dotsMax = 5;

interface NetDrawingProps {
  readonly shapes: NetShapes;
  /** Tokens by place. */
  readonly marking: ReadonlyMap<string, number>;
  /** The firings that led to this marking. A new array restarts the animation. */
  readonly fired: readonly Firing[];
  /** Absent if the drawing is not interactive. */
  readonly play?: Play;
}

interface Play {
  readonly enabled: ReadonlySet<string>;
  readonly fire: (transition: string) => void;
}

export function NetDrawing({ shapes, marking, fired, play }: NetDrawingProps): JSX.Element {
  const { flights, highlighted } = useFirings(shapes, fired);
  // The marking already includes the tokens that are still flying `into` a place. They are drawn there only when they arrive.
  const arriving = new Map<string, number>();
  for (const { into, count } of flights)
    if (into !== undefined) arriving.set(into, (arriving.get(into) ?? 0) + count);
  return (
    <g class="net">
      <Arcs arcs={shapes.arcs} />
      {shapes.places.map((place) => {
        const tokens = Math.max(0, (marking.get(place.id) ?? 0) - (arriving.get(place.id) ?? 0));
        return <Place key={place.id} place={place} tokens={tokens} />;
      })}
      {shapes.transitions.map((transition) => (
        <Transition
          key={transition.id}
          transition={transition}
          times={highlighted.get(transition.id) ?? 0}
          play={play}
        />
      ))}
      {flights.map((flight) => (
        <FlyingTokens key={flight.id} flight={flight} />
      ))}
    </g>
  );
}

interface NumberedFlight extends Flight {
  readonly id: number;
}

interface Firings {
  readonly flights: readonly NumberedFlight[];
  /** How often each transition has fired just now. */
  readonly highlighted: ReadonlyMap<string, number>;
}

const noFirings: Firings = { flights: [], highlighted: new Map() };
let lastFlightId = 0;

const skipsAnimation = (): boolean =>
  document.hidden || matchMedia('(prefers-reduced-motion: reduce)').matches;

function createFlights(shapes: NetShapes, fired: readonly Firing[]): readonly NumberedFlight[] {
  if (skipsAnimation()) return [];
  const flights = fired.flatMap((firing) => flightsOf(shapes, firing));
  if (flights.length > flightsMax) return [];
  return flights.map((flight) => ({ ...flight, id: ++lastFlightId }));
}

function useFirings(shapes: NetShapes, fired: readonly Firing[]): Firings {
  const [animation, setAnimation] = useState(noFirings);
  // A ref, so that new shapes do not restart the animation.
  const latestShapes = useRef(shapes);
  latestShapes.current = shapes;
  // A layout effect, so that tokens do not flash at their destination before they move.
  useLayoutEffect(() => {
    if (fired.length === 0) return undefined;
    setAnimation({
      flights: createFlights(latestShapes.current, fired),
      highlighted: new Map(fired.map(({ transition, times }) => [transition, times])),
    });
    const flightTimer = setTimeout(
      () => setAnimation((current) => ({ ...current, flights: [] })),
      2 * flightMs,
    );
    const highlightTimer = setTimeout(() => setAnimation(noFirings), highlightMs);
    return () => {
      clearTimeout(flightTimer);
      clearTimeout(highlightTimer);
    };
  }, [fired]);
  return animation;
}

function FlyingTokens({ flight: { points, count, into } }: { readonly flight: NumberedFlight }): JSX.Element {
  const element = useRef<SVGGElement>(null);
  useEffect(() => {
    const frames = keyframesOf(points).map(({ x, y, share }) => ({
      transform: `translate(${x}px, ${y}px)`,
      opacity: 1,
      offset: share,
    }));
    // Tokens that fly into a place start after the consumed tokens have reached the transition.
    const delay = into === undefined ? 0 : flightMs;
    element.current?.animate(frames, { duration: flightMs, delay, easing: 'ease-in-out' });
  }, []);
  return (
    <g ref={element} class="flight">
      <circle r={count === 1 ? 4 : 9} />
      {count > 1 && <text y={3.5}>{numberText(count)}</text>}
    </g>
  );
}

const numberText = (count: number): string =>
  count < 10_000 ? String(count) : `${Math.floor(count / 1000).toLocaleString('en')}k`;

const Arcs = ({ arcs }: Pick<NetShapes, 'arcs'>): JSX.Element => (
  <>
    {arcs.map((arc) => (
      <Arc key={`${arc.kind} ${arc.from} ${arc.to}`} arc={arc} />
    ))}
  </>
);

const Arc = ({ arc: { points, kind, weight } }: { readonly arc: ArcShape }): JSX.Element => {
  // The weight is written above the arc's middle segment.
  const middleIndex = Math.floor((points.length - 1) / 2);
  const middle = points[middleIndex];
  const next = points[middleIndex + 1];
  return (
    <>
      <path class={kind} d={pathThrough(points)} />
      <Arrowhead from={points.at(-2)} to={points.at(-1)} />
      {kind === 'both-ways' && <Arrowhead from={points[1]} to={points[0]} />}
      {weight > 1 && middle !== undefined && next !== undefined && (
        <text class="weight" x={(middle.x + next.x) / 2} y={(middle.y + next.y) / 2 - 5}>
          {weight}
        </text>
      )}
    </>
  );
};

interface ArrowheadProps {
  readonly from: Point | undefined;
  readonly to: Point | undefined;
}

/** A separate path, because an SVG marker cannot inherit its line's colour. */
const Arrowhead = ({ from, to }: ArrowheadProps): JSX.Element | null => {
  if (from === undefined || to === undefined) return null;
  const angle = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
  return (
    <path
      class="head"
      d="M0 0-6-3v6z"
      transform={`translate(${to.x.toFixed(1)} ${to.y.toFixed(1)}) rotate(${angle.toFixed(0)})`}
    />
  );
};

const nameLengthMax = 26;

const Place = ({ place, tokens }: { readonly place: PlaceShape; readonly tokens: number }): JSX.Element => {
  const { at, radius, name, nameIs, tone = 'plain' } = place;
  return (
    <g class={tokens > 0 ? `place marked ${tone}` : 'place'} transform={`translate(${at.x} ${at.y})`}>
      <title>{`${name}: ${tokens}`}</title>
      <circle r={radius} />
      <Tokens count={tokens} radius={radius} />
      <text class="name" y={nameIs === 'above' ? -radius - 6 : radius + 13}>
        {shortened(name, nameLengthMax)}
      </text>
    </g>
  );
};

const Tokens = ({
  count,
  radius,
}: {
  readonly count: number;
  readonly radius: number;
}): JSX.Element | null => {
  if (count === 0) return null;
  if (count > dotsMax)
    return (
      <text class="number" y={4}>
        {numberText(count)}
      </text>
    );
  // One dot is centred. Several form a circle, starting at the top.
  const distance = count === 1 ? 0 : radius * 0.45;
  return (
    <>
      {Array.from({ length: count }, (_, index) => {
        const angle = (2 * Math.PI * index) / count - Math.PI / 2;
        return (
          <circle
            key={index}
            class="token"
            cx={distance * Math.cos(angle)}
            cy={distance * Math.sin(angle)}
            r={radius * 0.2}
          />
        );
      })}
    </>
  );
};

interface TransitionProps {
  readonly transition: TransitionShape;
  /** How often it has just fired. */
  readonly times: number;
  readonly play: Play | undefined;
}

const Transition = ({ transition, times, play }: TransitionProps): JSX.Element => {
  const { id, at, width, height, name, note } = transition;
  const isEnabled = play?.enabled.has(id) ?? false;
  const fire = (): void => {
    if (isEnabled) play?.fire(id);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== 'Enter' && event.key !== ' ') return;
    event.preventDefault();
    fire();
  };
  const isFired = times > 0;
  return (
    <g
      class={`transition${isEnabled ? ' enabled' : ''}${isFired ? ' fired' : ''}`}
      transform={`translate(${at.x} ${at.y})`}
      {...(play !== undefined && {
        role: 'button',
        'aria-label': name,
        'aria-disabled': !isEnabled,
        // With -1, a transition that becomes disabled keeps the focus, so keyboard navigation continues from it.
        // The name is not `tabIndex`, because SVG attributes are case-sensitive.
        tabindex: isEnabled ? 0 : -1,
        onClick: fire,
        onKeyDown,
      })}
    >
      <title>{name}</title>
      <rect x={-width / 2} y={-height / 2} width={width} height={height} rx={2} />
      {note !== undefined && (
        <text class="name" y={height / 2 + 13}>
          {shortened(note, nameLengthMax)}
        </text>
      )}
      {times > 1 && (
        <text class="times" x={width / 2 + 4} y={-height / 2 - 2}>
          ×{numberText(times)}
        </text>
      )}
    </g>
  );
};
