/** Symptoms for nodes whose automatic reruns are held by something that needs a person: one for each kind of hold. */
import type { NodeReport } from '../views/rerun-inputs.ts';
import type { Snapshot } from '../views/snapshot.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText } from './texts.ts';

const byName = new Intl.Collator('en', { numeric: true });

type Inputs = Pick<Snapshot, 'facts' | 'nodes'>;

/** The nodes whose failed Puppet runs cause the hold. An offline node is omitted, since its incident is only a warning. */
const failedNodesBehind = (held: readonly NodeReport[], { byName }: Inputs['nodes']): readonly string[] => {
  const failed = held.flatMap(({ node, code, failedNodes = [] }) => (code === 'failed' ? node : failedNodes));
  return [...new Set(failed)].filter((node) => byName.get(node)?.connection.kind !== 'away');
};

const holdSymptom = (code: string, held: readonly NodeReport[], nodes: Inputs['nodes']): Symptom => {
  const names = held.map(({ node }) => node).toSorted(byName.compare);
  const [detail = '', ...otherDetails] = new Set(held.map((node) => node.detail));
  const sinceMs = Math.min(...held.map(({ outdatedSinceMs = Infinity }) => outdatedSinceMs));
  const what = `Reruns are held on ${nameRangesText(names)}`;
  const more = otherDetails.length > 0 ? ` Other nodes have ${otherDetails.length} similar reasons.` : '';
  return {
    subject: `reruns ${code}`,
    severity: 'bad',
    // The failed Puppet run has an incident already.
    because: failedNodesBehind(held, nodes).map((node) => `node ${node}` as const),
    broken: [],
    blocked: [new Set(names)],
    what,
    moment: 'since',
    ...(sinceMs < Infinity && { sinceMs }),
    effect: `${what}: they get changes only with their regular Puppet runs.`,
    // The reason can name exported resources, which readers of the incident history may not be allowed to see.
    forViewer: { what, effect: `${detail.charAt(0).toUpperCase()}${detail.slice(1)}.${more}` },
    advice: 'Fix the cause. If the change is intended, accept it with futurestore reruns resume.',
    detailsLink: {
      text: 'The held nodes and their reasons',
      topic: { kind: 'reruns', filter: 'needs attention', window: { from: 0, count: 50 } },
    },
  };
};

export const rerunSymptoms = ({ facts, nodes }: Inputs): readonly Symptom[] => {
  const { report } = facts.reruns;
  // In report mode, a hold keeps nothing from running.
  if (report?.mode !== 'on') return [];
  const held = report.nodes.filter(({ needsAttention }) => needsAttention);
  const codes = new Set(held.map(({ code }) => code));
  return [...codes].map((code) =>
    holdSymptom(
      code,
      held.filter((node) => node.code === code),
      nodes,
    ),
  );
};
