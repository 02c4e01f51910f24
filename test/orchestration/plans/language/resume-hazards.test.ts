/** A plan that goes wrong after a failure is refused. The engine shows that a stored copy does go wrong, and that the remedy puts it right. */
import { describe, expect, test } from 'vitest';
import type { PlanRun } from '../../../../src/orchestration/plans/model/index.ts';
import { hazardsOf } from './support/hazards.ts';
import { compiledPlan, StandInSite, type PlanTexts } from './support/stand-in-site.ts';

type Steps = readonly string[];

const nodes = ['web1', 'web2', 'lb1', 'lb2', 'mon1'].map((name) => ({ name }));
const repeat = 'repeat_on_resume: true';
const once = 'repeat_on_resume: false';
const always = 'always: true';
const caught = 'catch_errors: true';
const approval = 'name: gate, approve: Go?';
const check = 'check: { command: healthy }';

/** The step's name is its command, unless it has one after a colon. */
const step = (what: string, targets: string, ...more: Steps): string => {
  const [name, command = name] = what.split(': ');
  return [`name: ${name}`, `command: ${command}`, `targets: "${targets}"`, ...more].join(', ');
};
const onBalancer = (name: string, ...more: Steps): string => step(`${name}: ${name} $node`, 'lb1', ...more);
const onNode = (name: string, ...more: Steps): string => step(name, '$node', ...more);
const loop = (...more: Steps): string =>
  ['name: roll, plan: one, for_each: { node: web* }', ...more].join(', ');

const text = (head: string, steps: Steps): string =>
  [head, 'steps:', ...steps.map((keywords) => `  - { ${keywords} }`)].join('\n');

/** `one` gets a node, and `sub` is an ordinary sub-plan. In all three, `$node` is web1 by default. */
interface Plans {
  readonly main: Steps;
  readonly one?: Steps;
  readonly sub?: Steps;
}

const textsOf = ({ main, one = [], sub = [] }: Plans, head = 'lockstep: true'): PlanTexts => {
  const parameters = 'parameters: { node: { type: "Enum[web1, web2]", default: web1 } }';
  return {
    main: text(`${head}\n${parameters}`, main),
    one: text(parameters, one),
    sub: text(parameters, sub),
  };
};

const runOf = (plans: Plans, head?: string, isStored = false): PlanRun =>
  compiledPlan(textsOf(plans, head), 'main', { parameters: {}, nodes, isStored }).run;

const errorsOf = (plans: Plans, head?: string): readonly string[] =>
  hazardsOf(textsOf(plans, head), { nodes, parameters: { node: 'web1' } });

const shapes: readonly (readonly [string, (steps: Steps) => Plans])[] = [
  ['a plan', (steps) => ({ main: steps })],
  ['a sub-plan', (steps) => ({ main: ['name: part, plan: sub'], sub: steps })],
  ['a loop', (steps) => ({ main: [loop()], one: steps })],
  ['a loop in a sub-plan', (steps) => ({ main: ['name: part, plan: sub'], sub: [loop()], one: steps })],
];

/** Web servers behind balancers. `harm` lists what their owner would object to. */
class Shop {
  readonly harm: string[] = [];
  readonly drained = new Set<string>();
  readonly versions = new Map<string, string>();
  readonly saved = new Map<string, string>();
  readonly guests = new Set(['web1']);
  readonly versionOf = (node: string): string => this.versions.get(node) ?? 'old';
  readonly site = new StandInSite({
    drain: (balancer, node) => this.drained.add(`${node} on ${balancer}`),
    enable: (balancer, node) => void this.drained.delete(`${node} on ${balancer}`),
    reset: () => this.drained.clear(),
    restart: (node) =>
      this.drained.has(`${node} on lb1`) || this.harm.push(`${node} restarted under traffic`),
    install: (node, version = 'new') => this.versions.set(node, version),
    version: this.versionOf,
    'saved-version': (node) => this.saved.get(node) ?? this.saved.set(node, this.versionOf(node)).get(node),
    current: (node) => this.versionOf(node) === 'new',
    guests: (node) => (this.guests.has(node) ? '1' : '0'),
    occupied: (node) => this.guests.has(node),
    evacuate: (node) => void this.guests.delete(node),
    upgrade: (node) => !this.guests.has(node) || this.harm.push(`${node} upgraded with guests`),
  });
}

interface Hazard {
  readonly what: string;
  readonly refused: Plans;
  readonly error: string;
  readonly remedied: readonly Plans[];
  /** The author states that the plan is meant as it is. */
  readonly confirmed?: Plans;
  /** Runs the plan, with a failure. */
  readonly story: (shop: Shop, run: PlanRun) => void;
  readonly harm: string;
}

const failAndResume =
  (failing: string, meanwhile?: (shop: Shop) => void): Hazard['story'] =>
  (shop, run) => {
    expect(shop.site.run(run, failing)).toBe('failed');
    meanwhile?.(shop);
    expect(shop.site.resume()).toBe('ok');
    for (const node of shop.drained) shop.harm.push(`${node} stays drained`);
  };

const release = (version: string, when: string): Steps => [
  onNode('deploy: install new', check),
  `name: undo, apply: install, parameters: { version: ${version} }, targets: $node, ${when}`,
];

const drained = (...undo: Steps): Steps => [
  onBalancer('drain', repeat),
  onNode('deploy: restart'),
  ...undo,
  onBalancer('enable', always),
];

const noted = (probe: string): Steps => [
  probe,
  onNode('raise: install new'),
  onNode('work'),
  'name: put_back, apply: install, parameters: { version: $before.output }, targets: $node',
];

const refill = ({ guests }: Shop): unknown => guests.add('web1');

/** A plan that needs `repeat_on_resume` on one step. */
const withKeyword = (
  plans: (...more: Steps) => Plans,
): Pick<Hazard, 'refused' | 'remedied' | 'confirmed'> => ({
  refused: plans(),
  remedied: [plans(repeat)],
  confirmed: plans(once),
});

const hazardsIn = (shape: (steps: Steps) => Plans): readonly Hazard[] => [
  {
    what: 'a comparison does not say which answer a resumed run uses',
    ...withKeyword((...more) =>
      shape([
        onNode('guests', ...more),
        onNode('upgrade', 'when: guests.output == 0', check),
        onNode('postpone', 'when: guests.output != 0'),
      ]),
    ),
    error: 'step guests: its result is compared',
    story: (shop, run) => {
      shop.guests.clear();
      failAndResume('web1: healthy', refill)(shop, run);
    },
    harm: 'web1 upgraded with guests',
  },
  ...['when: deploy.failed', always].map((when): Hazard => {
    const probe = (command: string, ...more: Steps): string => onNode(`before: ${command}`, ...more);
    return {
      what: `a step with ${when} restores a value that was read before the change`,
      refused: shape([probe('version'), ...release('$before.output', when)]),
      error:
        'step undo: a resumed run repeats step before, and so can give this step a value from after step deploy',
      remedied: [
        shape([probe('saved-version', repeat), ...release('$before.output', when)]),
        shape(release('old', when)),
      ],
      story: (shop, run) => {
        shop.site.run(run, 'web1: healthy', 'web1: install old');
        shop.site.resume('web1: healthy');
        if (shop.versionOf('web1') !== 'old') shop.harm.push('web1 keeps the bad version');
      },
      harm: 'web1 keeps the bad version',
    };
  }),
  {
    what: 'an ordinary step puts back a value that was read before the change',
    refused: shape(noted(onNode('before: version'))),
    error:
      'step put_back: a resumed run repeats step before, and so can give this step a value from after step work',
    remedied: [shape(noted(onNode('before: saved-version', repeat)))],
    story: (shop, run) => {
      failAndResume('web1: work')(shop, run);
      if (shop.versionOf('web1') !== 'old') shop.harm.push('web1 keeps the changed value');
    },
    harm: 'web1 keeps the changed value',
  },
  ...(
    [
      ['a repeated result', [onNode('guests', repeat)], 'guests.output != 0', []],
      ['a result, before a step with a check', [onNode('guests', repeat)], 'guests.output != 0', [check]],
      ['a repeated outcome', [onNode('guests: occupied', repeat, caught)], 'guests.ok', []],
    ] as const
  ).map(([what, [probe], when, more]): Hazard => {
    const host = (...own: Steps): Plans =>
      shape([probe, onNode('evacuate', `when: ${when}`, ...own), onNode('upgrade', ...more)]);
    return {
      what: `a preparation depends on ${what}`,
      refused: host(),
      error: 'step evacuate: a resumed run repeats step guests, but not this step where it has succeeded',
      remedied: [host(repeat)],
      confirmed: host(once),
      story: failAndResume('web1: upgrade', refill),
      harm: 'web1 upgraded with guests',
    };
  }),
  ...(
    [
      ['a later step fails', 'lb1', [onNode('smoke')], 'web1: smoke'],
      ['it fails on one of its nodes', 'lb*', [], 'lb2: enable web1'],
    ] as const
  ).map(([what, balancers, rest, failing]): Hazard => {
    const plans = (...more: Steps): Plans =>
      shape([
        step('drain: drain $node', balancers, repeat),
        onNode('restart'),
        step('enable: enable $node', balancers, ...more),
        ...rest,
      ]);
    return {
      what: `only the drain is repeated, and not the enable when ${what}`,
      refused: plans(),
      error: 'step enable: a resumed run repeats step drain, but not this step where it has succeeded',
      remedied: [plans(repeat)],
      confirmed: plans(once),
      story: failAndResume(failing),
      harm: 'web1 on lb1 stays drained',
    };
  }),
  ...(
    [
      ['its deployment', [], 'deploy'],
      ['a smoke test', [step('smoke', 'mon1')], 'smoke'],
    ] as const
  ).map(([what, between, tested]): Hazard => {
    const plans = (when: string): Plans =>
      shape(drained(...between, onNode('undo: restart', `when: ${when}`)));
    return {
      what: `a rollback after a drain tests only ${what}`,
      refused: plans(`${tested}.failed`),
      error: `step undo, when: ${tested}.failed is also true if step drain fails, so this step can run although step deploy never started: write when: [drain.ok, ${tested}.failed]`,
      remedied: [plans(`[drain.ok, ${tested}.failed]`)],
      story: ({ site }, run) => {
        expect(site.run(run, 'lb1: drain web1')).toBe('failed');
      },
      harm: 'web1 restarted under traffic',
    };
  }),
];

const rolled = (drain: Steps = [], enable: Steps = []): Steps => [
  onBalancer('drain', ...drain),
  onNode('restart'),
  onBalancer('enable', ...enable),
];

const cleanedUp = (what: string, plans: Omit<Plans, 'one'>, declined: Steps = [once]): Hazard => ({
  what: `a cleanup undoes the steps of a loop ${what}`,
  refused: { ...plans, one: rolled() },
  error: 'always: a resumed run continues a node where it stopped in the loop roll',
  remedied: [{ ...plans, one: rolled([repeat], [repeat]) }],
  confirmed: { ...plans, one: rolled(declined) },
  story: failAndResume('web1: restart'),
  harm: 'web1 restarted under traffic',
});

/** No word shows that `report` reverses `raus`. */
const backIn = step('report: reset', 'lb1', always);
const undone = (where: string, plans: (out: string) => Plans): Hazard => ({
  what: `a cleanup undoes a step ${where}`,
  ...withKeyword((...more) => plans(step('raus: drain web1', 'lb1', ...more))),
  error: 'step raus: a resumed run omits this step where it has succeeded, even if the cleanup',
  story: failAndResume('web1: restart'),
  harm: 'web1 restarted under traffic',
});

const update = [onNode('install', check)];
const probed = (what: string, plans: (probe: string, when: string) => Plans, ...more: Steps): Hazard => ({
  what: `a loop depends on ${what}`,
  refused: plans(step('current', 'web*', caught, ...more), 'when: current.failed'),
  error: 'when: current.failed makes the loop roll a rollback',
  remedied: [
    { main: [step('current: version', 'web*', once), loop('when: current.output != new')], one: update },
  ],
  confirmed: plans(step('current', 'web*', caught, once), 'when: current.failed'),
  story: (shop, run) => {
    failAndResume('web2: install')(shop, run);
    expect(shop.versionOf('web2')).toBe('new');
    if (shop.site.calls.filter((call) => call === 'web1: install').length > 1)
      shop.harm.push('web1 installed twice');
  },
  harm: 'web1 installed twice',
});

const drainAll = (...more: Steps): Plans => ({
  main: [step('drain: drain web1', 'lb1', ...more), loop()],
  one: [onNode('install'), onBalancer('enable')],
});

const prepared = (...more: Steps): Plans => ({
  main: ['name: prepare, plan: sub', onNode('upgrade')],
  sub: [onNode('guests', repeat), onNode('evacuate', 'when: guests.output != 0', ...more)],
});

const hazards: readonly Hazard[] = [
  ...shapes.flatMap(([where, shape]) =>
    hazardsIn(shape).map((hazard) => ({ ...hazard, what: `in ${where}, ${hazard.what}` })),
  ),
  undone('above it', (out) => ({ main: [out, onNode('restart'), backIn] })),
  undone('in their sub-plan', (out) => ({
    main: ['name: part, plan: sub'],
    sub: [out, onNode('restart'), backIn],
  })),
  undone('in a sub-plan above it', (out) => ({
    main: ['name: part, plan: sub', backIn],
    sub: [out, onNode('restart')],
  })),
  undone('above its sub-plan', (out) => ({
    main: [out, 'name: part, plan: sub'],
    sub: [onNode('restart'), backIn],
  })),
  undone('from a sub-plan', (out) => ({
    main: [out, onNode('restart'), `name: tidy, plan: sub, ${always}`],
    sub: [step('rein: reset', 'lb1')],
  })),
  undone('below another that is repeated', (out) => ({
    main: [step('healthy', 'lb1', repeat), out, onNode('restart'), backIn],
  })),
  cleanedUp('above it', { main: [loop(), step('enable_all: reset', 'lb1', always)] }),
  cleanedUp('in a sub-plan', {
    main: ['name: part, plan: sub', step('enable_all: reset', 'lb1', always)],
    sub: [loop()],
  }),
  cleanedUp('from a sub-plan', {
    main: [loop(), `name: tidy, plan: sub, ${always}`],
    sub: [step('enable_all: reset', 'lb1')],
  }),
  cleanedUp('after a repeated health check', {
    main: [step('healthy', 'web*', repeat), loop(), step('enable_all: reset', 'lb1', always)],
  }),
  cleanedUp('beside the cleanup of another step', {
    main: [
      step('mute', 'lb1', repeat),
      loop(),
      step('enable_all: reset', 'lb1', always),
      step('unmute', 'lb1', always),
    ],
  }),
  probed('a probe that fails', (probe, when) => ({ main: [probe, loop(when)], one: update })),
  probed(
    'a repeated probe that fails',
    (probe, when) => ({ main: [probe, loop(when)], one: update }),
    repeat,
  ),
  probed('a probe that fails, through its sub-plan', (probe, when) => ({
    main: [probe, `name: part, plan: sub, ${when}`],
    sub: [loop()],
    one: update,
  })),
  {
    what: 'a preparation is in a sub-plan of its own',
    refused: prepared(),
    remedied: [prepared(repeat)],
    error: 'even if it is needed again before step upgrade',
    story: failAndResume('web1: upgrade', refill),
    harm: 'web1 upgraded with guests',
  },
  {
    what: 'a repeated drain is reversed inside a loop',
    refused: drainAll(repeat),
    error: 'but not step enable for the nodes that have finished the loop roll: remove repeat_on_resume here',
    remedied: [drainAll()],
    story: failAndResume('web2: install'),
    harm: 'web1 on lb1 stays drained',
  },
];

describe.each(hazards)('if $what', ({ refused, error, remedied, confirmed, story, harm }) => {
  const harmOf = (run: PlanRun): readonly string[] => {
    const shop = new Shop();
    story(shop, run);
    return shop.harm;
  };

  test.each(['', 'lockstep: false'])(
    'with "%s", the plan is refused, and the remedy prevents its harm',
    (head) => {
      expect(errorsOf(refused, head)).toEqual([expect.stringContaining(error)]);
      expect(harmOf(runOf(refused, head || 'lockstep: true', /* isStored */ true))).toContain(harm);
      for (const plans of remedied)
        expect([errorsOf(plans, head), harmOf(runOf(plans, head))]).toEqual([[], []]);
      if (confirmed !== undefined) expect(errorsOf(confirmed, head)).toEqual([]);
    },
  );
});

describe('a rollback that follows the advice', () => {
  const rollsBack = (plans: Plans, failing: string): boolean => {
    const { site } = new Shop();
    site.run(runOf(plans), failing);
    return site.calls.includes('web1: undo');
  };

  test('still runs if the deployment fails', () => {
    const one = drained(onNode('undo', 'when: [drain.ok, deploy.failed]'));
    expect(rollsBack({ main: [loop()], one }, 'web1: restart')).toBe(true);
  });

  test('still runs if a drain with a condition was not needed', () => {
    const plans = (...more: Steps): Plans => ({
      main: [
        onNode('serving', caught),
        onBalancer('drain', 'when: serving.ok'),
        onNode('deploy'),
        onNode('undo', 'when: deploy.failed', ...more),
      ],
    });
    expect(errorsOf(plans())).toEqual([expect.stringContaining('add require: drain')]);
    expect(rollsBack(plans('require: drain'), 'lb1: drain web1')).toBe(false);
    const { site } = new Shop();
    site.run(runOf(plans('require: drain')), 'web1: serving', 'web1: deploy');
    expect(site.calls).toEqual(['web1: undo']);
  });

  test('can cover several steps on purpose', () => {
    const sub = [onNode('install'), onNode('configure')];
    expect(errorsOf({ main: [...sub, onNode('undo', 'when: configure.failed')] })).toHaveLength(1);
    const main = ['name: change, plan: sub', onNode('undo', 'when: change.failed')];
    expect(['web1: install', 'web1: configure'].map((call) => rollsBack({ main, sub }, call))).toEqual([
      true,
      true,
    ]);
  });
});

const old = 'when: version.output != new';
const undo = (when: string, targets = '$node'): string => step('undo', targets, `when: ${when}`);

describe.each(shapes)('in %s, there is no hazard in', (_, shape) => {
  test.each<[string, Steps]>([
    [
      'a notification of any failure',
      [onNode('build'), onNode('deploy'), onNode('slack', 'when: deploy.failed')],
    ],
    [
      'an upgrade where it is needed, and then a reboot',
      [onNode('version', once), onNode('upgrade', old), 'name: boot, reboot: true, targets: $node'],
    ],
    ['a cleanup that undoes nothing', [onNode('fetch', once), onNode('deploy'), onNode('logs', always)]],
    ['a cleanup below one step', [onNode('deploy'), undo('deploy.failed'), onNode('tidy', always)]],
    ['a cleanup on other nodes', [onNode('fetch'), onNode('deploy'), step('report', 'mon1', always)]],
    [
      'a cleanup that changes nothing',
      [onNode('fetch'), onNode('deploy'), onNode('look', always, 'noop: true')],
    ],
    ['a compared cleanup', [onNode('version', always), onNode('tidy', old, always)]],
    [
      'an update where the version is old',
      [onNode('version', once), onNode('install', old), onNode('smoke')],
    ],
    [
      'a checked update, asked again',
      [onNode('version', repeat), onNode('install', old, check), onNode('smoke')],
    ],
    [
      'a stop and an update with the same comparison',
      [
        onNode('version', repeat),
        onNode('stop', old, repeat),
        onNode('install', old, check),
        onNode('start', always),
      ],
    ],
    [
      'alternatives for two roles',
      [
        step('role', 'web*', repeat),
        step('replicas', 'web*', 'when: role.output == replica'),
        step('leader', 'web*', 'when: role.output == leader'),
        step('smoke', 'web*', check),
      ],
    ],
    [
      'a restart after a change',
      [onNode('version', once), onNode('install', old), onNode('restart', 'when: install.changed', check)],
    ],
    ['a repeated health check', [onNode('healthy', repeat), ...rolled(), onNode('smoke')]],
    [
      'a repeated check from a monitor',
      [step('healthy', 'mon1', repeat), onNode('install'), step('smoke', 'mon*')],
    ],
    ['a repeated drain whose enable is a cleanup', [...rolled([repeat], [always]), onNode('smoke')]],
    ['a repeated drain whose enable is last, on one node', rolled([repeat])],
    ['a rollback after a smoke test', [onNode('deploy'), onNode('smoke'), undo('smoke.failed')]],
    ['a rollback after a restart', [onNode('install'), onNode('restart'), undo('restart.failed')]],
    [
      'a rollback behind an approval',
      [onBalancer('drain'), approval, onNode('deploy'), undo('deploy.failed')],
    ],
    [
      'a rollback that asks first',
      [
        onBalancer('drain'),
        onNode('deploy'),
        'name: ask, approve: Undo?, when: deploy.failed',
        undo('[ask.ok, deploy.failed]'),
      ],
    ],
    [
      'a rollback after a step that may fail',
      [step('mute', 'mon1', caught), onNode('deploy'), undo('deploy.failed')],
    ],
    ['a message about a failure', [onBalancer('drain'), onNode('deploy'), undo('deploy.failed', 'mon1')]],
    [
      'an enable after a failure',
      [onNode('drain'), onNode('deploy'), onNode('enable', 'when: deploy.failed')],
    ],
    [
      'a value from a node on which nothing changes',
      [
        step('build', 'mon1'),
        onNode('stop'),
        'name: deploy, apply: install, parameters: { version: $build.output }, targets: $node',
      ],
    ],
    [
      'two values that are read before a check',
      [
        onNode('version'),
        onNode('port'),
        onNode('precheck'),
        'name: deploy, apply: install, parameters: { version: $version.output, port: $port.output }, targets: $node',
      ],
    ],
    [
      'a value that is read after the failure',
      [
        onNode('deploy'),
        onNode('logs', 'when: deploy.failed'),
        'name: send, apply: send, parameters: { text: $logs.output }, targets: $node, when: deploy.failed',
      ],
    ],
  ])('%s', (_what, steps) => {
    expect(errorsOf(shape(steps))).toEqual([]);
  });
});

test.each<[string, Plans]>([
  [
    'a rollback of a canary and the rest',
    {
      main: [
        step('canary', 'web1'),
        step('watch', 'mon1'),
        step('rest', 'web2'),
        undo('rest.failed', 'web*'),
      ],
    },
  ],
  ['a cleanup inside a loop', { main: [loop()], one: rolled([], [always]) }],
  [
    'a cleanup inside a cleanup',
    { main: [onNode('deploy'), `name: tidy, plan: sub, ${always}`], sub: rolled([], [always]) },
  ],
  [
    'a cleanup inside a rollback',
    {
      main: [onNode('deploy'), 'name: undo, plan: sub, when: deploy.failed'],
      sub: [onNode('downgrade'), onNode('tidy', always)],
    },
  ],
  [
    'a cleanup on other nodes than the loop',
    { main: [loop(), step('enable_all', 'mon1', always)], one: rolled() },
  ],
  [
    'a cleanup on the nodes of a loop that reverses none of its steps',
    {
      main: [loop(), step('tidy: apt-get clean', 'web*', always)],
      one: [onNode('stop'), onNode('install: apt-get install shop'), onNode('start')],
    },
  ],
  ['a cleanup after a loop of one step', { main: [loop(), step('tidy', 'web*', always)], one: update }],
  [
    'a cleanup that needs the loop',
    { main: [loop(), step('enable_all', 'lb1', always, 'require: roll')], one: rolled() },
  ],
  [
    'a loop with its own cleanup',
    { main: [loop(), step('enable_all', 'lb1', always)], one: rolled([], [always]) },
  ],
  [
    'a cleanup of a step above the loop',
    { main: [step('hold', 'lb1', repeat), loop(), step('reset', 'lb1', always)], one: rolled() },
  ],
  [
    'a loop that rolls back a failure',
    { main: [step('deploy', 'web*'), loop('when: deploy.failed')], one: update },
  ],
  [
    'a loop that rolls back a caught failure of real work',
    { main: [step('deploy', 'web*', caught, check), loop('when: deploy.failed')], one: update },
  ],
  [
    'a rollback that drains the node itself',
    {
      main: [onBalancer('drain'), onNode('deploy'), 'name: undo, plan: sub, when: deploy.failed'],
      sub: rolled(),
    },
  ],
])('there is no hazard in %s', (_, plans) => {
  expect(errorsOf(plans)).toEqual([]);
});

test.each<[string, string]>([
  ['an approval', approval],
  ['a loop', loop()],
])('a step is not the last above a cleanup if %s follows it', (_, last) => {
  expect(
    errorsOf({ main: [step('mute', 'mon1'), last, step('unmute', 'mon1', always)], one: update }),
  ).toEqual([
    'main.yaml:4: step mute: a resumed run omits this step where it has succeeded, even if the cleanup unmute has undone it: set repeat_on_resume: true if a cleanup undoes this step, or else repeat_on_resume: false',
  ]);
});
