/**
 * Checks each run of a published plan at the moment at which it is written: it answers a request that is still open, it is the only run
 * for that request, it has its requester's name, and it keeps to the version and the nodes that are published then.
 */
import { isOpenRequest } from '../../../src/orchestration/plans/model/index.ts';
import {
  readPlanRun,
  readPublication,
  readRequestAnswer,
} from '../../../src/orchestration/plans/records/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { planOfPublication, parsePlanKey, parseRequestKey } from '../../../src/protocol/keys/index.ts';
import { planOfRunId } from '../../../src/protocol/scopes/index.ts';
import { violated } from './violation.ts';

const check = 'requests';
const noBytes = new Uint8Array(0);

export class RequestChecks {
  /** The simulation has one published plan. */
  #published: Future | undefined;
  readonly #open = new Set<string>();
  /** The keys of requests that have started a run. No simulation lasts until one is forgotten. */
  readonly #used = new Set<string>();
  /** The key of the request that has just been answered, by the id of its run. */
  readonly #answered = new Map<string, string>();

  /** The changes of one entry of the log, in their order. */
  applied(changes: readonly Change[]): void {
    for (const change of changes) {
      const future = change.kind === 'deleted' ? undefined : change.future;
      const part = parsePlanKey(change.key);
      if (planOfPublication(change.key) !== undefined) this.#published = future;
      else if (parseRequestKey(change.key) !== undefined) this.#requestChanged(change.key, future);
      else if (future !== undefined && part?.kind === 'run' && planOfRunId(part.run) !== undefined)
        this.#started(part.run, future);
    }
    this.#answered.clear();
  }

  #requestChanged(key: string, future: Future | undefined): void {
    const wasOpen = this.#open.delete(key);
    if (future === undefined) return;
    if (isOpenRequest(future)) return void this.#open.add(key);
    if (!wasOpen) violated(check, `${key} was answered, although it was not open`);
    const read = readRequestAnswer(future.value ?? noBytes);
    if (read.ok && read.value.run !== undefined) this.#answered.set(read.value.run, key);
  }

  #started(id: string, { value = noBytes, producer }: Future): void {
    const request = this.#answered.get(id);
    if (request === undefined) return violated(check, `${id} was started without an answer to a request`);
    if (this.#used.has(request)) violated(check, `${id} is the second run for ${request}`);
    this.#used.add(request);
    const { realm, name } = parseRequestKey(request) ?? {};
    if (producer !== `${realm}:${name}`)
      violated(check, `${id} has the name ${producer}, not that of ${request}`);
    const [run, publication] = [readPlanRun(value), readPublication(this.#published?.value ?? noBytes)];
    if (!run.ok || !publication.ok) return violated(check, `${id} was started while no plan was published`);
    if (run.value.publication?.version !== this.#published?.generation)
      violated(check, `${id} is not a run of version ${this.#published?.generation}, which is published`);
    for (const node of run.value.plan.steps.flatMap(({ targets }) => targets))
      if (publication.value.nodes?.includes(node) !== true)
        violated(check, `${id} uses ${node}, for which the plan is not published`);
  }
}
