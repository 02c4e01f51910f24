/** Provides a token game, the interactive simulation of a Petri net, to the page. All tabs show the same game. */
import type { Net } from '../../../orchestration/nets/index.ts';
import { shellWord } from '../../../lib/values/index.ts';
import type { GameMove, NetGameView, Topic } from '../../models/index.ts';
import type { TopicSubscription, ViewResult, Source } from '../source.ts';
import { Game, type GameOptions } from './game.ts';
import { shapesOf } from './shapes.ts';

/** A longer trace is omitted from the command that the page shows. */
const commandStepsMax = 200;

export interface NetGameOptions extends GameOptions {
  readonly net: Net;
  /** The path as given on the command line. */
  readonly file: string;
}

export class NetGameSource implements Source {
  // A game has no cluster, so it has no names to show and no connection to lose.
  readonly principal = '';
  readonly clusterName = '';
  readonly connectionStatus = {};
  readonly #game: Game;
  readonly #file: string;
  readonly #fixedFields: Pick<NetGameView, 'name' | 'places' | 'transitions' | 'picture'>;
  readonly #watchers = new Set<() => void>();
  #view: NetGameView;

  constructor({ net, file, ...options }: NetGameOptions) {
    this.#game = new Game(net, options);
    this.#file = file;
    const picture = shapesOf(net);
    this.#fixedFields = {
      name: net.name === '' ? file : net.name,
      places: net.places.length,
      transitions: net.transitions.length,
      ...(picture !== undefined && { picture }),
    };
    this.#view = this.#buildView();
  }

  nowMs(): number {
    return Date.now();
  }

  follow(topic: Topic): TopicSubscription {
    const notShown: ViewResult = { kind: 'not-shown', reason: 'This server only provides a token game.' };
    return { view: () => (topic.kind === 'net-game' ? this.#view : notShown), close: () => undefined };
  }

  act(): Promise<never> {
    return Promise.reject(new Error('A token game is not connected to a cluster.'));
  }

  play(move: GameMove): void {
    this.#game.play(move);
    this.#view = this.#buildView();
    for (const changed of this.#watchers) changed();
  }

  watch(changed: () => void): () => void {
    this.#watchers.add(changed);
    return () => this.#watchers.delete(changed);
  }

  #buildView(): NetGameView {
    const { trace } = this.#game;
    const words = ['futurestore', 'net', 'simulate', this.#file];
    if (trace.length > 0 && trace.length <= commandStepsMax) words.push('--trace', JSON.stringify(trace));
    return {
      kind: 'net-game',
      ...this.#fixedFields,
      ...this.#game.state(),
      command: words.map(shellWord).join(' '),
    };
  }
}
