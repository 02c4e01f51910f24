/** Parses and validates messages from the page. */
import * as v from 'valibot';
import { isSegment, keyProblem } from '../../protocol/scopes/index.ts';
import { windowCountMax, type PageMessage, type Topic } from '../models/index.ts';

const wholeNumber = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const secret = v.pipe(v.string(), v.maxLength(200));
const segment = v.pipe(v.string(), v.check(isSegment, 'must be a single key segment'));
/** Limited only by the message size, because users paste long lists. */
const text = v.string();
const timestamp = v.pipe(v.number(), v.safeInteger());
/** The visible range of a long list. */
const window = v.strictObject({
  from: wholeNumber,
  count: v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(windowCountMax)),
});

/**
 * A topic names the data that a page subscribes to. Its keys and names come from URLs that users type, so any string passes here, and
 * `problemOfTopic` validates them with a helpful message.
 */
export const topicSchema = v.variant('kind', [
  v.strictObject({ kind: v.literal('now'), window }),
  v.strictObject({ kind: v.literal('waits'), filter: text, window }),
  v.strictObject({ kind: v.literal('wait'), key: text, window }),
  v.strictObject({ kind: v.literal('nodes'), filter: text, window }),
  v.strictObject({ kind: v.literal('node'), node: text }),
  v.strictObject({ kind: v.literal('future'), key: text, window }),
  v.strictObject({ kind: v.literal('cluster') }),
  v.strictObject({ kind: v.literal('incidents'), window }),
  v.strictObject({ kind: v.literal('incident'), cluster: text, id: text, atMs: v.exactOptional(timestamp) }),
  v.strictObject({ kind: v.literal('plan-runs'), plans: v.exactOptional(v.array(text)), window }),
  v.strictObject({ kind: v.literal('schedules'), window }),
  v.strictObject({ kind: v.literal('turns'), window }),
  v.strictObject({
    kind: v.literal('plan-run'),
    plan: text,
    run: text,
    step: v.exactOptional(text),
    window,
  }),
  v.strictObject({
    kind: v.literal('output'),
    plan: text,
    run: text,
    step: text,
    node: v.exactOptional(text),
    isSearched: v.exactOptional(v.boolean()),
  }),
  v.strictObject({ kind: v.literal('plan-net'), plan: text, run: text }),
  v.strictObject({ kind: v.literal('net-game') }),
  v.strictObject({ kind: v.literal('viewer') }),
  v.strictObject({ kind: v.literal('approvals'), window }),
  v.strictObject({ kind: v.literal('keys'), filter: text, after: text }),
  v.strictObject({ kind: v.literal('flow'), filter: text, window }),
  v.strictObject({ kind: v.literal('reruns'), filter: text, window }),
]);

/** What a button on the page asks the server to do. */
export const actionSchema = v.variant('name', [
  v.strictObject({ name: v.picklist(['drain', 'end-drain']), server: wholeNumber }),
  v.strictObject({ name: v.picklist(['revoke', 'restore']), principal: text }),
  v.strictObject({ name: v.literal('rerun'), node: segment, run: segment, step: segment }),
  v.strictObject({
    name: v.literal('forget'),
    node: segment,
    values: v.optional(v.picklist(['delete', 'keep'])),
  }),
  v.strictObject({ name: v.literal('release'), turn: segment, node: segment, reason: text }),
  v.strictObject({
    name: v.literal('run'),
    nodes: v.pipe(v.array(segment), v.minLength(1), v.maxLength(200)),
  }),
  v.strictObject({
    name: v.literal('note'),
    incident: segment,
    /** The author is handling the incident. */
    isOnIt: v.boolean(),
    text,
    /** How long to snooze the incident, or 0. */
    forMs: v.pipe(wholeNumber, v.maxValue(7 * 24 * 3600 * 1000)),
    nodeCount: v.exactOptional(wholeNumber),
  }),
  v.strictObject({ name: v.literal('take-back-note'), incident: segment }),
  v.strictObject({
    name: v.picklist(['pause-schedule', 'resume-schedule', 'remove-schedule']),
    schedule: segment,
  }),
  v.strictObject({ name: v.literal('run-schedule'), schedule: segment, checksum: text }),
  v.strictObject({ name: v.literal('name-cluster'), text }),
  v.strictObject({ name: v.picklist(['cancel', 'resume']), plan: segment, run: segment }),
  v.strictObject({
    name: v.literal('approve'),
    plan: segment,
    run: segment,
    step: segment,
    /** The id of the approval request that the viewer has seen. */
    question: v.exactOptional(v.pipe(v.number(), v.safeInteger())),
  }),
  v.strictObject({ name: v.literal('refuse'), plan: segment, run: segment, step: segment, reason: text }),
  v.strictObject({
    name: v.picklist(['pause-reruns', 'unpause-reruns', 'resume-reruns']),
    nodes: v.pipe(v.array(segment), v.maxLength(200)),
  }),
]);

/** A move in the interactive simulation of a Petri net (the topic `net-game`). */
const move = v.variant('name', [
  v.strictObject({ name: v.picklist(['back', 'next', 'restart']) }),
  v.strictObject({ name: v.literal('fire'), transition: wholeNumber }),
  v.strictObject({ name: v.literal('seed'), seed: wholeNumber }),
  v.strictObject({ name: v.literal('replay'), trace: v.string() }),
]);

/** `hello` logs in with the secret of a link or of a session. `follow` subscribes to a topic, and `leave` unsubscribes. */
const message = v.union([
  v.strictObject({ kind: v.literal('hello'), link: secret, session: v.exactOptional(secret) }),
  v.strictObject({ kind: v.literal('hello'), session: secret }),
  v.strictObject({ kind: v.literal('follow'), id: wholeNumber, topic: topicSchema }),
  v.strictObject({ kind: v.literal('leave'), id: wholeNumber }),
  v.strictObject({
    kind: v.literal('act'),
    id: wholeNumber,
    request: actionSchema,
    seenWarnings: v.exactOptional(v.array(text)),
  }),
  v.strictObject({ kind: v.literal('play'), move }),
]);

/** Undefined if the message is invalid. */
export const readPageMessage = (data: string): PageMessage | undefined => {
  let parsed: unknown;
  try {
    parsed = JSON.parse(data);
  } catch {
    return undefined;
  }
  const result = v.safeParse(message, parsed);
  return result.success ? result.output : undefined;
};

/** Why the topic is invalid, or undefined. */
export const problemOfTopic = (topic: Topic): string | undefined => {
  switch (topic.kind) {
    case 'wait':
    case 'future': {
      const problem = keyProblem(topic.key);
      return problem === undefined ? undefined : `"${topic.key}" is not a valid key: ${problem}`;
    }
    case 'node':
      return problemOfNames(topic.node);
    case 'plan-run':
      return problemOfNames(topic.plan, topic.run, ...(topic.step === undefined ? [] : [topic.step]));
    case 'output':
      return problemOfNames(
        topic.plan,
        topic.run,
        topic.step,
        ...(topic.node === undefined ? [] : [topic.node]),
      );
    case 'plan-net':
      return problemOfNames(topic.plan, topic.run);
    case 'incident':
      return problemOfNames(topic.id);
    case 'viewer':
    case 'approvals':
    case 'keys':
    case 'flow':
    case 'reruns':
    case 'now':
    case 'incidents':
    case 'waits':
    case 'nodes':
    case 'cluster':
    case 'plan-runs':
    case 'schedules':
    case 'turns':
    case 'net-game':
      return undefined;
    default:
      return topic satisfies never;
  }
};

const problemOfNames = (...names: readonly string[]): string | undefined => {
  const wrong = names.find((name) => !isSegment(name));
  return wrong === undefined ? undefined : `"${wrong}" is not a valid name: it must be a single key segment`;
};
