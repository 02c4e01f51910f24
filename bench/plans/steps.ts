import type { Step } from '../../src/orchestration/plans/model/index.ts';

/** A step that applies a class, with the defaults of plans. */
export const stepFor = (targets: readonly string[], name: string, require: readonly string[]): Step => ({
  name,
  line: 1,
  work: {
    kind: 'apply',
    sections: [{ kind: 'class', name: 'profile::shop', parameters: { version: '2.4' } }],
  },
  targets,
  require,
  after: [],
  when: [],
  tries: 1,
  trySleepMs: 0,
  timeoutMs: 600_000,
  beginWithinMs: 600_000,
  noop: false,
  catchErrors: false,
});
