/** The log that the work on all nodes appends to, and what it must show. The store has no say in this. */

export interface WorkEvent {
  /** `start` and `end` of the work. `healthy`: a check has passed on the node. */
  readonly kind: string;
  /** A turn, or one run of a step with `concurrency`. */
  readonly group: string;
  readonly node: string;
  /** One `futurestore turn` command, or one run of a plan. */
  readonly id: string;
}

export interface WorkGroup {
  readonly atMost: number;
  /** In a turn, a node counts until its check has passed, whatever has failed in between. */
  readonly until: 'end' | 'healthy';
}

/** `work GROUP ID` and `check GROUP`. Both note the node in `$NODE`. Appends to one file have one order, so no clock is needed. */
export const workScripts = (log: string): Readonly<Record<'work' | 'check', string>> => ({
  work: `#!/bin/sh
trap 'echo "end $1 $NODE $2" >> ${log}' EXIT
trap 'exit 143' TERM
echo "start $1 $NODE $2" >> ${log}
for step in 1 2 3; do echo "step $step"; sleep 0.$(($$ % 4)); done
`,
  check: `#!/bin/sh
sleep 0.2
echo "healthy $1 $NODE -" >> ${log}
`,
});

export const readWorkLog = (text: string): readonly WorkEvent[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [kind = '', group = '', node = '', id = ''] = line.split(' ');
      return { kind, group, node, id };
    });

export const workName = ({ group, node, id }: Omit<WorkEvent, 'kind'>): string => `${group} ${node} ${id}`;

/** `succeeded`: the work that commands have reported as done, see `workName`. */
export const checkWorkLog = (
  events: readonly WorkEvent[],
  groupOf: (name: string) => WorkGroup,
  succeeded: readonly string[],
): readonly string[] => {
  const violations: string[] = [];
  const started = new Set<string>();
  const ended = new Set<string>();
  const counting = new Set<WorkEvent>();
  for (const [index, event] of events.entries()) {
    const { kind, group, node } = event;
    const { atMost, until } = groupOf(group);
    const name = workName(event);
    if (kind === 'start') {
      if (started.has(name)) violations.push(`line ${index + 1} of the work log: ${name} ran twice`);
      started.add(name);
      counting.add(event);
      const nodes = new Set([...counting].filter((one) => one.group === group).map((one) => one.node));
      if (nodes.size > atMost)
        violations.push(
          `line ${index + 1} of the work log: ${[...nodes].join(', ')} were in ${group} together, which allows ${atMost}`,
        );
    }
    if (kind === 'end') ended.add(name);
    if (kind === until)
      for (const one of counting)
        if (one.group === group && one.node === node && ended.has(workName(one))) counting.delete(one);
  }
  for (const name of succeeded)
    if (!ended.has(name)) violations.push(`${name} was reported as done, but the work log does not show it`);
  return violations;
};
