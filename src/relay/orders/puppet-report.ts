/**
 * Reads the report file of a Puppet run. It is several megabytes of YAML for a large catalog, so only the necessary parts are parsed.
 * They are found by their indentation:
 *
 *     status: changed
 *     metrics:
 *       resources:
 *         values:
 *         - - total
 *           - Total
 *           - 8
 *     resource_statuses:
 *       File[/etc/motd]:
 *         resource: File[/etc/motd]
 *         events:
 *         - property: ensure
 *           message: created
 *           status: success
 */
import { parse, stringify } from 'yaml';
import type { PuppetReport } from '../../orchestration/work/index.ts';

/** Undefined if the text is not a report. */
export const readReport = (content: string): Omit<PuppetReport, 'errors'> | undefined => {
  // Puppet can be configured to write JSON. Convert that to YAML in Puppet's layout, which the patterns below expect.
  const text = content.startsWith('{') ? stringify(JSON.parse(content), { indentSeq: false }) : content;
  const status = field(text, 'status');
  if (status === undefined) return undefined;
  return {
    status,
    // A run that got no catalog is also incomplete, but has no resources.
    isInterrupted:
      field(text, 'transaction_completed') === 'false' && section(text, 'resource_statuses') !== '',
    cachedCatalogStatus: field(text, 'cached_catalog_status') ?? 'not_used',
    environment: field(text, 'environment'),
    isNoop: field(text, 'noop') === 'true',
    hasPendingChanges: field(text, 'noop_pending') === 'true',
    isAllSkipped: isAllSkipped(text),
    events: (eventStatus) => eventsOf(text, eventStatus),
  };
};

/** The value of a top-level field, without its quotes. */
const field = (report: string, name: string): string | undefined => {
  const value = new RegExp(`^${name}: *(.*?) *$`, 'm').exec(report)?.[1];
  return value?.replaceAll(/^['"]|['"]$/g, '');
};

/** The lines below a top-level field, up to the next one. Empty if there are none. */
const section = (report: string, name: string): string => {
  const start = report.search(new RegExp(`^${name}:$`, 'm'));
  if (start === -1) return '';
  const rest = report.slice(start + `${name}:\n`.length);
  const nextField = rest.search(/^[a-z]/m);
  return nextField === -1 ? rest : rest.slice(0, nextField);
};

/** A metric is a YAML list of three lines: its name, its label and its value. Returns 0 if it is missing. */
const metric = (report: string, name: string): number => {
  const metricLines = new RegExp(`^ +- - ${name}\n.*\n +- (\\d+)$`, 'm');
  const value = metricLines.exec(section(report, 'metrics'))?.[1];
  return Number(value ?? 0);
};

const isAllSkipped = (report: string): boolean => {
  const total = metric(report, 'total');
  return total > 0 && metric(report, 'skipped') === total;
};

interface ResourceStatus {
  readonly resource: string;
  readonly events: readonly {
    readonly status: string;
    readonly property?: string;
    readonly message?: string;
  }[];
}

/** The two spaces before a resource's name. YAML writes a multi-line name as `? NAME` and `: FIELDS`, so a colon starts no resource. */
const resourceIndent = /^ {2}(?=[^ :])/m;

/** Describes the events that have this status, for example as `File[/etc/motd]/ensure: created`. */
const eventsOf = (report: string, eventStatus: string): readonly string[] => {
  const eventStatusLine = new RegExp(`^ {6}status: ${eventStatus}$`, 'm');
  const resourceTexts = section(report, 'resource_statuses').split(resourceIndent);
  const descriptions: string[] = [];
  for (const text of resourceTexts) {
    if (!eventStatusLine.test(text)) continue;
    // Restore the indentation that `split` removed. The result is a map with one entry.
    const byName = parse(`  ${text}`, { logLevel: 'silent' }) as Record<string, ResourceStatus>;
    const [resourceStatus] = Object.values(byName);
    const { resource = '', events = [] } = resourceStatus ?? {};
    for (const { status, property, message = '' } of events) {
      if (status !== eventStatus) continue;
      const subject = property ? `${resource}/${property}` : resource;
      descriptions.push(`${subject}: ${message.replace(' (noop)', '')}`);
    }
  }
  return descriptions;
};
