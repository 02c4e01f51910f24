/**
 * The endpoints for the history. Each request is filtered by the caller's present permissions.
 *
 * An entry is a run, or a publication, withdrawal or denied request of a plan. Bolt starts a separate run for each operation on a node, so
 * a search can group the runs of one Bolt process.
 */
import { pipeline } from 'node:stream/promises';
import * as v from 'valibot';
import { historyStatuses } from '../../dashboard/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import { decodedName } from '../../protocol/scopes/index.ts';
import type { HistoryDetails, HistoryEntry } from '../history/entries.ts';
import type { History } from '../history/history.ts';
import { HistoryQueryError } from '../history/search.ts';
import { waitsOf, type RunWaits } from '../history/run-waits.ts';
import { HttpError } from '../http/problems.ts';
import { jsonEndpoint, streamEndpoint, type Caller, type Endpoint } from './endpoint.ts';
import { iteration, described, instant, name, optionalText, text, texts, time } from './fields.ts';
import { defaultLimit, pageSchema, pageQuery } from './paging.ts';

const namePattern = described(
  v.pipe(v.string(), v.regex(/^[\w.~@:=*-]{1,128}$/, 'must be 1 to 128 of A-Z a-z 0-9 . _ ~ @ : = - *')),
  'A name, in which * matches any text.',
);

const filters = {
  node: v.exactOptional(namePattern),
  plan: v.exactOptional(namePattern),
  parameter: v.exactOptional(
    described(
      v.pipe(text, v.minLength(1), v.maxLength(300)),
      "A part of one parameter's NAME=VALUE, such as version=2.4.",
    ),
  ),
  person: v.exactOptional(
    described(
      v.pipe(text, v.minLength(1), v.maxLength(300)),
      'NAME or REALM:NAME of a person who started, answered or cancelled the run.',
    ),
  ),
  status: v.exactOptional(v.picklist(historyStatuses)),
  boltProcess: v.exactOptional(described(name, 'Only the operations of this Bolt process: see `group`.')),
  change: v.exactOptional(described(name, 'Only the reruns of this change: see `group`.')),
  fromMs: v.exactOptional(instant),
  untilMs: v.exactOptional(instant),
};

const entry = {
  id: text,
  plan: text,
  run: optionalText,
  title: text,
  status: v.picklist(historyStatuses),
  awaitsApproval: v.optional(described(v.boolean(), 'The status is running, and a step waits for approval.')),
  waitsForRun: v.optional(described(text, 'The status is running, but the run is queued behind this one.')),
  startedAtMs: time,
  startedBy: optionalText,
  startedByName: v.optional(described(text, 'The name in startedBy, without its realm.')),
  triggeredBy: optionalText,
  endedAtMs: v.optional(time),
  cause: optionalText,
  noop: v.optional(v.boolean()),
  version: v.optional(v.number()),
  commit: optionalText,
  parameters: v.optional(v.record(text, text)),
  nodeCount: v.optional(v.number()),
  failedCount: v.optional(v.number()),
  nodeStatus: v.optional(described(text, 'The result on the node that was searched for.')),
  actions: v.array(
    v.object({ kind: text, atMs: time, by: text, step: optionalText, nodes: v.optional(texts) }),
  ),
  isPartial: described(v.boolean(), 'The servers deleted the run before this console had read all of it.'),
};

const group = described(
  v.object({ boltProcess: text, title: text, status: v.picklist(historyStatuses), nodeCount: v.number() }),
  'With group: the matching operations of one Bolt process, of which this entry is the newest.',
);

const reruns = described(
  v.object({ change: text, title: text, status: v.picklist(historyStatuses), nodeCount: v.number() }),
  'With group=all: the matching reruns of one change, of which this entry is the newest.',
);

const result = { status: optionalText, cause: optionalText };

const details = v.object({
  ...entry,
  outputNote: v.optional(described(text, 'Why the history has no output of this run.')),
  nodes: v.array(v.object({ node: text, ...result })),
  steps: v.array(
    v.object({
      name: text,
      iteration,
      work: text,
      ...result,
      nodes: v.array(v.object({ node: text, ...result })),
    }),
  ),
});

const orNotFound = <Found>(value: Found | undefined, what: string): Found => {
  if (value !== undefined) return value;
  throw new HttpError(404, `the history has no ${what} that is visible to you`);
};

const entryJson = async <Entry extends HistoryEntry>(
  person: Caller,
  found: Entry,
): Promise<Entry & RunWaits & { readonly startedByName?: string }> => ({
  ...found,
  ...(found.startedBy !== undefined && { startedByName: decodedName(principalDisplayName(found.startedBy)) }),
  ...(await waitsOf(person.context, found)),
});

const detailsJson = async (history: History, person: Caller, found: HistoryDetails) => ({
  ...(await entryJson(person, found)),
  outputNote: await history.outputNote(found),
});

/** The local dashboard passes no `history`, and its endpoints respond with 404. */
export const historyEndpoints = (history: History | undefined): readonly Endpoint[] => {
  const withHistory = async <Result>(use: (archive: History) => Promise<Result>): Promise<Result> => {
    if (history === undefined)
      throw new HttpError(404, 'only a console keeps a history: see futurestore console');
    try {
      return await use(history);
    } catch (error) {
      throw error instanceof HistoryQueryError ? new HttpError(400, error.message) : error;
    }
  };
  return [
    jsonEndpoint(
      {
        name: 'searchHistory',
        method: 'GET',
        path: '/history',
        summary: 'Search the history, newest first',
        query: {
          ...filters,
          ...pageQuery,
          group: v.exactOptional(
            described(
              v.picklist(['bolt', 'all']),
              'List one entry for each Bolt process and, with all, for the reruns of each change.',
            ),
          ),
        },
        returns: v.object({
          ...pageSchema(v.object({ ...entry, group: v.optional(group), reruns: v.optional(reruns) })).entries,
          gaps: described(
            v.array(v.object({ reason: text, fromMs: v.optional(time), untilMs: time, text })),
            'Periods for which this console lacks runs or details.',
          ),
          currentAsOfMs: v.optional(time),
        }),
      },
      ({ person, query: { after, limit = defaultLimit, ...query } }) =>
        withHistory(async (archive) => {
          const search = { ...query, limit, ...(after !== undefined && { after }) };
          const { entries, ...rest } = await archive.search(await person.scope(), search);
          return { items: await Promise.all(entries.map((found) => entryJson(person, found))), ...rest };
        }),
    ),
    streamEndpoint(
      {
        name: 'exportHistory',
        method: 'GET',
        path: '/history/export',
        summary: 'Download all runs that match',
        query: {
          ...filters,
          format: described(
            v.picklist(['json', 'csv', 'csv-nodes']),
            'csv has a row for each run, and csv-nodes for each run and node.',
          ),
        },
        returns: ['application/json', 'text/csv'],
      },
      ({ person, query: { format, ...query }, response }) =>
        withHistory(async (archive) => {
          const { contentType, fileName, chunks } = archive.export(await person.scope(), query, format);
          response.writeHead(200, {
            'Content-Type': contentType,
            'Content-Disposition': `attachment; filename="${fileName}"`,
          });
          await pipeline(chunks, response);
        }),
    ),
    jsonEndpoint(
      {
        name: 'getHistoryEntry',
        method: 'GET',
        path: '/history/entries/:id',
        summary: 'Get an entry of the history, with its steps and nodes',
        params: { id: name },
        returns: details,
      },
      ({ person, params: { id } }) =>
        withHistory(async (archive) =>
          detailsJson(
            archive,
            person,
            orNotFound(await archive.entry(await person.scope(), id), `entry ${id}`),
          ),
        ),
    ),
    jsonEndpoint(
      {
        name: 'getHistoryRun',
        method: 'GET',
        path: '/history/runs/:plan/:run',
        summary: 'Get the entry of a run',
        params: { plan: name, run: name },
        returns: details,
      },
      ({ person, params: { plan, run } }) =>
        withHistory(async (archive) =>
          detailsJson(
            archive,
            person,
            orNotFound(await archive.run(await person.scope(), plan, run), `run ${run}`),
          ),
        ),
    ),
    jsonEndpoint(
      {
        name: 'getHistoryOutput',
        method: 'GET',
        path: '/history/entries/:id/output/:node',
        summary: 'Get what a node has printed in a past run',
        params: { id: name, node: name },
        returns: v.object({
          outputs: v.array(
            v.object({
              step: text,
              phase: v.optional(
                described(v.picklist(['reboot', 'check']), "Absent for the step's own work."),
              ),
              attempt: v.number(),
              text: described(text, 'Without colours and control characters.'),
              omittedBytes: described(v.number(), 'How much is known to be missing before the text.'),
              note: v.optional(described(text, 'What is missing, and why. Absent if the text is complete.')),
            }),
          ),
          note: v.optional(described(text, 'Why outputs are not listed.')),
        }),
      },
      ({ person, params: { id, node } }) =>
        withHistory(async (archive) => {
          const scope = await person.scope();
          const found = orNotFound(await archive.entry(scope, id), `entry ${id}`);
          if (!found.isPartial && !found.nodes.some((target) => target.node === node))
            throw new HttpError(404, `${node} is not a target of entry ${id}`);
          return archive.output(scope, found, node);
        }),
    ),
    streamEndpoint(
      {
        name: 'getHistoryLog',
        method: 'GET',
        path: '/history/entries/:id/log',
        summary: 'Download the output of all nodes of a past run',
        params: { id: name },
        returns: ['text/plain'],
      },
      ({ person, params: { id }, response }) =>
        withHistory(async (archive) => {
          const scope = await person.scope();
          const found = orNotFound(await archive.entry(scope, id), `entry ${id}`);
          const fileName = `futurestore-${(found.run ?? id).replaceAll(/[^\w.-]/g, '-')}.log`;
          response.writeHead(200, {
            'Content-Type': 'text/plain; charset=utf-8',
            'Content-Disposition': `attachment; filename="${fileName}"`,
          });
          await pipeline(archive.log(scope, found), response);
        }),
    ),
  ];
};
