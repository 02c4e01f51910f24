/** The token game, an interactive simulation of a Petri net: clicking an enabled transition fires it and moves the tokens. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { drawnNodesMax, type GameMove, type NetGameView } from '../../models/index.ts';
import { usePage, useTopic } from '../parts/context.ts';
import { NetDrawing } from '../parts/net-drawing.tsx';
import { Heading, WhenLoaded } from '../parts/notices.tsx';
import { CopyableCommand } from '../parts/action-dialog.tsx';
import { Announcement } from '../parts/announcement.tsx';
import { useViewport } from '../parts/viewport.ts';
import { Status } from '../parts/signs.tsx';
import { plural } from '../parts/texts.tsx';
import { shapesWithin, type Firing } from '../state/net-shapes.ts';

const autoplayIntervalMs = 900;
/** Keeps a pasted trace within the local server's limit on message size. */
const traceLengthMax = 50_000;

type Play = (move: GameMove) => void;

// The game numbers its places and transitions. In the drawing, their shapes have ids such as `p3` and `t5`.
const placeShapeId = (place: number): string => `p${place}`;
const transitionShapeId = (transition: number): string => `t${transition}`;
const transitionOfShape = (shapeId: string): number => Number(shapeId.slice(1));

export function NetGamePage(): JSX.Element {
  const { live } = usePage();
  const shown = useTopic({ kind: 'net-game' });
  const play = useMemo<Play>(() => (move) => live.play(move), [live]);
  return (
    <WhenLoaded shown={shown} title="Token game">
      {(view) => <Game view={view} play={play} />}
    </WhenLoaded>
  );
}

interface GameProps {
  readonly view: NetGameView;
  readonly play: Play;
}

const Game = ({ view, play }: GameProps): JSX.Element => {
  const { name, places, transitions, picture, enabled, latest: recentSteps, command } = view;
  const lastStep = recentSteps.at(-1);
  return (
    <>
      <header class="summary">
        <Heading title={name}>
          <bdi>{name}</bdi>
        </Heading>
        <p class="note">
          {plural(places, 'place')} and {plural(transitions, 'transition')}.
          {picture !== undefined && ' Click a transition with a bold border to fire it.'}
        </p>
      </header>
      <Controls view={view} play={play} />
      {picture === undefined ? (
        <p class="empty">
          This net has more than {drawnNodesMax} places and transitions, too many to draw. Use the lists below
          to play it.
        </p>
      ) : (
        <Board view={view} picture={picture} play={play} />
      )}
      <Announcement
        text={lastStep && `${lastStep.name} fired. ${plural(enabled.total, 'transition')} can fire now.`}
      />
      <div class="game-lists">
        <CanFire view={view} play={play} />
        <Tokens view={view} />
        <StepsSoFar view={view} />
      </div>
      <Replay play={play} />
      <section>
        <h2>Equivalent command</h2>
        <CopyableCommand text={command} />
      </section>
    </>
  );
};

const Controls = ({ view, play }: GameProps): JSX.Element => {
  const { enabled, steps: stepsRecorded, taken: stepsTaken, seed, problem } = view;
  const [wantsAutoplay, setWantsAutoplay] = useState(false);
  // Recorded steps lie ahead after stepping back, or during the replay of a trace.
  const stepsAhead = stepsRecorded - stepsTaken;
  const isOver = enabled.total === 0 && stepsAhead === 0;
  const isPlaying = wantsAutoplay && !isOver && problem === undefined;
  useEffect(() => {
    if (!isPlaying) {
      // Switch autoplay off, so that it does not resume by itself when a move becomes possible again.
      setWantsAutoplay(false);
      return undefined;
    }
    const timer = setInterval(() => play({ name: 'next' }), autoplayIntervalMs);
    return () => clearInterval(timer);
  }, [isPlaying]);
  return (
    <div class="game-controls">
      <button type="button" disabled={stepsTaken === 0} onClick={() => play({ name: 'back' })}>
        Step back
      </button>
      <button type="button" disabled={isOver} onClick={() => play({ name: 'next' })}>
        {stepsAhead > 0 ? `Next step (${stepsAhead.toLocaleString('en')} left)` : 'Random step'}
      </button>
      <button
        type="button"
        disabled={isOver}
        aria-pressed={isPlaying}
        onClick={() => setWantsAutoplay(!isPlaying)}
      >
        {isPlaying ? 'Pause' : 'Autoplay'}
      </button>
      <button type="button" disabled={stepsRecorded === 0} onClick={() => play({ name: 'restart' })}>
        Restart
      </button>
      <label>
        Seed{' '}
        <input
          type="number"
          min={0}
          max={Number.MAX_SAFE_INTEGER}
          value={seed}
          onChange={({ currentTarget: { valueAsNumber } }) => {
            if (Number.isSafeInteger(valueAsNumber) && valueAsNumber >= 0)
              play({ name: 'seed', seed: valueAsNumber });
          }}
        />
      </label>
      <div role="status">
        {problem !== undefined && <Status sign="bad">{problem}</Status>}
        {isOver && <Status sign="off">No transition can fire</Status>}
      </div>
    </div>
  );
};

const tallyFirings = (transitions: readonly number[]): readonly Firing[] => {
  const counts = new Map<number, number>();
  for (const transition of transitions) counts.set(transition, (counts.get(transition) ?? 0) + 1);
  return [...counts].map(([transition, times]) => ({ transition: transitionShapeId(transition), times }));
};

/** The firings to animate: those that the last update added. Returns the same array until more transitions fire. */
const useNewFirings = ({ fired }: NetGameView): readonly Firing[] => {
  const { count: totalFirings, transitions: recentTransitions } = fired;
  const previousTotal = useRef(totalFirings);
  const newFirings = useRef<readonly Firing[]>([]);
  if (previousTotal.current !== totalFirings) {
    const newCount = Math.max(1, totalFirings - previousTotal.current);
    newFirings.current = tallyFirings(recentTransitions.slice(-newCount));
    previousTotal.current = totalFirings;
  }
  return newFirings.current;
};

interface BoardProps extends GameProps {
  readonly picture: NonNullable<NetGameView['picture']>;
}

const scales = [0.35, 0.5, 0.7, 1, 1.4] as const;

/** At this scale, a net is still legible. */
const reducedScale = 0.7;
const smallScreenWidth = 700;

const initialScale = (netWidth: number): number => {
  const { clientWidth } = document.documentElement;
  if (netWidth <= clientWidth) return 1;
  const fitsIfReduced = netWidth * reducedScale < clientWidth;
  return fitsIfReduced || clientWidth < smallScreenWidth ? reducedScale : 1;
};

function Board({ view, picture, play }: BoardProps): JSX.Element {
  const { marked, enabled } = view;
  const frame = useRef<HTMLDivElement>(null);
  const element = useRef<HTMLDivElement>(null);
  const [scale, setScale] = useState(() => initialScale(picture.width));
  const { visibleArea } = useViewport(element);
  const shapes = useMemo(
    () =>
      shapesWithin(picture, {
        left: visibleArea.left / scale,
        right: visibleArea.right / scale,
        top: visibleArea.top / scale,
        bottom: visibleArea.bottom / scale,
      }),
    [picture, visibleArea, scale],
  );
  // The server truncates long lists: `first` holds the items that it has sent, out of `total`.
  const marking = useMemo(
    () => new Map(marked.first.map(({ id, tokens }) => [placeShapeId(id), tokens])),
    [marked],
  );
  const canFire = useMemo(() => new Set(enabled.first.map(({ id }) => transitionShapeId(id))), [enabled]);
  const fired = useNewFirings(view);
  useEffect(() => {
    const at = picture.transitions.find(({ id }) => id === fired[0]?.transition)?.at;
    if (at !== undefined && frame.current !== null) scrollIntoView(frame.current, at.x * scale, at.y * scale);
  }, [fired]);
  const nextScale = (by: 1 | -1): number | undefined =>
    scales[scales.findIndex((candidate) => candidate === scale) + by];
  return (
    <div class="board">
      <div class="board-frame" ref={frame} tabIndex={0} role="region" aria-label="The net">
        <div
          ref={element}
          style={{ width: `${picture.width * scale}px`, height: `${picture.height * scale}px` }}
        >
          <svg
            width={picture.width * scale}
            height={picture.height * scale}
            viewBox={`0 0 ${picture.width} ${picture.height}`}
          >
            <NetDrawing
              shapes={shapes}
              marking={marking}
              fired={fired}
              play={{
                enabled: canFire,
                fire: (shapeId) => play({ name: 'fire', transition: transitionOfShape(shapeId) }),
              }}
            />
          </svg>
        </div>
      </div>
      <p class="zoom">
        {([-1, 1] as const).map((by) => (
          <button
            key={by}
            type="button"
            class="quiet"
            aria-label={by === 1 ? 'Zoom in' : 'Zoom out'}
            disabled={nextScale(by) === undefined}
            onClick={() => setScale(nextScale(by) ?? scale)}
          >
            {by === 1 ? '+' : '−'}
          </button>
        ))}
      </p>
    </div>
  );
}

/** Scrolls the point into view, unless it is already visible. */
const scrollIntoView = (frame: HTMLElement, x: number, y: number): void => {
  const { scrollLeft, scrollTop, clientWidth, clientHeight } = frame;
  const isVisible =
    x > scrollLeft + 40 && x < scrollLeft + clientWidth - 40 && y > scrollTop && y < scrollTop + clientHeight;
  if (!isVisible) frame.scrollTo({ left: x - clientWidth / 3, top: y - clientHeight / 2 });
};

const listedMax = 30;

const CanFire = ({ view: { enabled }, play }: GameProps): JSX.Element => (
  <section>
    <h2>Enabled transitions</h2>
    {enabled.total === 0 && <p class="none">None.</p>}
    <ul class="can-fire" role="list">
      {enabled.first.slice(0, listedMax).map(({ id, name }) => (
        <li key={id}>
          <button type="button" onClick={() => play({ name: 'fire', transition: id })}>
            <bdi>{name}</bdi>
          </button>
        </li>
      ))}
    </ul>
    <More total={enabled.total} />
  </section>
);

const Tokens = ({ view: { marked } }: Pick<GameProps, 'view'>): JSX.Element => (
  <section>
    <h2>Tokens</h2>
    {marked.total === 0 && <p class="none">None.</p>}
    <ul role="list">
      {marked.first.slice(0, listedMax).map(({ id, name, tokens }) => (
        <li key={id}>
          <bdi>{name}</bdi>
          {tokens > 1 && `: ${tokens.toLocaleString('en')}`}
        </li>
      ))}
    </ul>
    <More total={marked.total} />
  </section>
);

const StepsSoFar = ({
  view: { taken: stepsTaken, latest: recentSteps },
}: Pick<GameProps, 'view'>): JSX.Element => (
  <section>
    <h2>Steps so far</h2>
    {stepsTaken === 0 ? (
      <p class="none">None yet.</p>
    ) : (
      <ol class="steps-so-far" start={recentSteps[0]?.id ?? 1}>
        {recentSteps.map(({ id, name }) => (
          <li key={id}>
            <bdi>{name}</bdi>
          </li>
        ))}
      </ol>
    )}
  </section>
);

const More = ({ total }: { readonly total: number }): JSX.Element | null =>
  total <= listedMax ? null : <p class="note">and {(total - listedMax).toLocaleString('en')} more</p>;

const Replay = ({ play }: Pick<GameProps, 'play'>): JSX.Element => {
  const field = useRef<HTMLTextAreaElement>(null);
  const replay = (event: Event): void => {
    event.preventDefault();
    play({ name: 'replay', trace: field.current?.value ?? '' });
  };
  return (
    <section>
      <h2>Replay a trace</h2>
      <form class="replay" onSubmit={replay}>
        <label for="trace">
          The output of futurestore net check --json, or comma-separated transition names
        </label>
        <textarea id="trace" ref={field} rows={3} required maxLength={traceLengthMax} spellcheck={false} />
        <p>
          <button type="submit">Start replay</button>
        </p>
      </form>
    </section>
  );
};
