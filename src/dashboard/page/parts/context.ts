/**
 * Hooks that give components access to the page's live data.
 *
 * A topic names the data that a component needs. The server responds with a view of that topic, and keeps the view up to date.
 */
import { createContext } from 'preact';
import { useContext, useEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { Action, Area, Topic, View, ViewerView, ViewOf } from '../../models/index.ts';
import type { LiveClient, TopicState } from '../state/live.ts';

const throwOutsideContext = (): never => {
  throw new Error('a component was rendered outside PageContext');
};

export interface PageServices {
  readonly live: LiveClient;
  /** Opens the confirmation dialog for an action. */
  readonly openActionDialog: (action: Action) => void;
}

/** Holds a getter, so that the default value can throw if there is no provider. */
export const PageContext = createContext<() => PageServices>(throwOutsideContext);

export const usePage = (): PageServices => useContext(PageContext)();

/** Undefined until the viewer's permissions are known. */
export const ViewerContext = createContext<ViewerView | undefined>(undefined);

export const useViewer = (): ViewerView | undefined => useContext(ViewerContext);

export const useMayUse = (area: Area): boolean => useViewer()?.areas.includes(area) === true;

const useRedraw = (): (() => void) => {
  const [, redraw] = useReducer((count: number) => count + 1, 0);
  return redraw as () => void;
};

/** Subscribes to a topic. Rerenders on each change, but at most once a frame. The state is `asked` while loading. */
export function useTopic<Kind extends View['kind']>(
  topic: Extract<Topic, { readonly kind: Kind }>,
): TopicState<ViewOf<Kind>> {
  const { live } = usePage();
  const redraw = useRedraw();
  const id = useRef<number | undefined>(undefined);
  const topicJson = JSON.stringify(topic);
  const sentTopic = useRef(topicJson);
  useEffect(() => {
    const subscriptionId = live.follow(topic, redraw);
    id.current = subscriptionId;
    return () => live.leave(subscriptionId);
  }, [live]);
  useEffect(() => {
    if (sentTopic.current !== topicJson && id.current !== undefined) live.replace(id.current, topic);
    sentTopic.current = topicJson;
  }, [topicJson]);
  return id.current === undefined ? { kind: 'asked' } : live.topicStateOf(id.current, topic.kind);
}

/** Whether the data below this context is out of date. */
export const OutOfDateContext = createContext(false);

export const useIsOutOfDate = (): boolean => useContext(OutOfDateContext);

/** Returns the state of the connection to the page's server, and whether the page is current. Rerenders when either changes. */
export function useConnections(): Pick<LiveClient, 'serverConnection' | 'outage' | 'restartCommand'> {
  const { live } = usePage();
  const redraw = useRedraw();
  useEffect(() => live.watch(redraw), [live]);
  return live;
}

/** One timer serves all components that show elapsed time. */
const tickers = new Set<() => void>();
let timer: ReturnType<typeof setInterval> | undefined;

const addTicker = (ticker: () => void): (() => void) => {
  tickers.add(ticker);
  timer ??= setInterval(() => {
    for (const ticker of tickers) ticker();
  }, 1000);
  return () => {
    tickers.delete(ticker);
    if (tickers.size > 0) return;
    clearInterval(timer);
    timer = undefined;
  };
};

/** A string that depends on the cluster's time. It is drawn again only when it has changed. */
export function useTimedText(textAt: (nowMs: number) => string): string {
  const { live } = usePage();
  const redraw = useRedraw();
  const text = textAt(live.nowMs());
  const drawn = useRef(text);
  drawn.current = text;
  const latestTextAt = useRef(textAt);
  latestTextAt.current = textAt;
  useEffect(
    () =>
      addTicker(() => {
        if (latestTextAt.current(live.nowMs()) !== drawn.current) redraw();
      }),
    [live],
  );
  return text;
}

/** Cluster time, updated once a second and not on every render. */
export function useNowMs(): number {
  const { live } = usePage();
  const [nowMs, setNowMs] = useState(() => live.nowMs());
  useEffect(() => addTicker(() => setNowMs(live.nowMs())), [live]);
  return nowMs;
}
