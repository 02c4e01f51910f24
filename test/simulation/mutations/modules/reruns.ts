/** Rules broken in automatic reruns. */
import type { Mutation } from '../mutation.ts';

export const rerunMutations: readonly Mutation[] = [
  {
    name: 'running-reruns-uncounted',
    rule: 'No more reruns are in progress than the concurrency allows.',
    file: 'orchestration/reruns/status.ts',
    find: "if (own?.code === 'running') slots.take(findingsOf(site, node).causes);",
    replace: '',
    relays: true,
    likelySeed: 19,
    needs: ['hasReruns'],
  },
  {
    name: 'only-the-first-difference-rerun',
    rule: 'A node is rerun again when its inputs change again.',
    file: 'orchestration/reruns/node-status.ts',
    find: 'rerun?.fingerprint !== need.fingerprint',
    replace: 'rerun === undefined',
    relays: true,
    likelySeed: 19,
    needs: ['hasReruns'],
  },
  {
    name: 'changed-answer-unpublished',
    rule: 'A node that is reported as current has seen the present answers.',
    file: 'orchestration/puppetdb/question-service.ts',
    find: 'stored === undefined || !isSameAnswer(answer, stored)',
    replace: 'stored === undefined',
    relays: true,
    likelySeed: 49,
    needs: ['hasReruns'],
  },
];
