/** A client's writes take effect in the order sent, even if it does not wait for the answers. Counts writes that were sent before an answer. */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { append } from '../lists.ts';
import type { HistoryOperation } from '../records.ts';
import { writesOf } from '../sightings.ts';

interface Change {
  readonly source: HistoryOperation;
  readonly revision: number;
}

const rule = 'writes keep their order';

const describe = ({ source, revision }: Change): string =>
  `the ${source.kind} that client ${source.client} sent at ${Math.round(source.callMs)} got revision ${revision}`;

/** `changes` are in the order of their calls. */
const checkClient = (findings: Findings, changes: readonly Change[]): void => {
  let open: Change[] = [];
  for (const change of changes) {
    const { callMs, mayBeDeferred } = change.source;
    open = open.filter(({ source }) => (source.returnMs ?? Infinity) >= callMs);
    const earlier = open.filter(({ source }) => source.callMs < callMs);
    const overtaken = earlier.find(({ revision }) => revision > change.revision);
    if (earlier.length > 0)
      findings.judged(rule, overtaken && `${describe(overtaken)}, but ${describe(change)}`);
    if (mayBeDeferred !== true) open.push(change);
  }
};

export const checkWriteOrder = ({ operations }: Evidence, findings: Findings): void => {
  const clients = new Map<number, Change[]>();
  for (const source of operations.toSorted((a, b) => a.callMs - b.callMs)) {
    const [revision] = writesOf(source).flatMap(({ output }) =>
      output === 'unknown' || output.unchanged ? [] : output.revision,
    );
    // Each request to a relay has its own connection.
    if (revision !== undefined && source.relay === undefined)
      append(clients, source.client, { source, revision });
  }
  for (const changes of clients.values()) checkClient(findings, changes);
};
