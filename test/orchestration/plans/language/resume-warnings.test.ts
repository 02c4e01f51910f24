/** A plan that goes wrong after a failure gets a warning. The engine shows that it does go wrong, and that the remedy puts it right. */
import { describe, expect, test } from 'vitest';
import {
  nodesWithoutCluster,
  planProblemText,
  provePlan,
  type PlanRun,
} from '../../../../src/orchestration/plans/index.ts';
import { compiledPlan, sourcesOf, StandInSite, type PlanTexts } from './support/stand-in-site.ts';

type Steps = readonly string[];

const nodes = ['web1', 'web2', 'lb1', 'lb2', 'mon1'].map((name) => ({ name }));
const repeat = 'repeat_on_resume: true';
const once = 'repeat_on_resume: false';
const always = 'always: true';
const caught = 'catch_errors: true';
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

const compile = (plans: Plans, head?: string): ReturnType<typeof compiledPlan> =>
  compiledPlan(textsOf(plans, head), 'main', { parameters: {}, nodes });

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
  readonly warned: Plans;
  readonly warning: string;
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

const hazardsIn = (shape: (steps: Steps) => Plans): readonly Hazard[] => [
  ...['when: deploy.failed', always].map((when): Hazard => {
    const probe = (command: string, ...more: Steps): string => onNode(`before: ${command}`, ...more);
    return {
      what: `a step with ${when} restores a value that was read before the change`,
      warned: shape([probe('version'), ...release('$before.output', when)]),
      warning:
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
    warned: shape(noted(onNode('before: version'))),
    warning:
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
      ['any result, before a step with a check', [onNode('guests')], 'guests.output != 0', [check]],
      ['a repeated outcome', [onNode('guests: occupied', repeat, caught)], 'guests.ok', []],
    ] as const
  ).map(([what, [probe], when, more]): Hazard => {
    const host = (first: string, ...own: Steps): Plans =>
      shape([first, onNode('evacuate', `when: ${when}`, ...own), onNode('upgrade', ...more)]);
    return {
      what: `a preparation depends on ${what}`,
      warned: host(probe),
      warning: 'step evacuate: a resumed run repeats step guests, but not this step where it has succeeded',
      remedied: [host(probe.includes(repeat) ? probe : `${probe}, ${repeat}`, repeat)],
      confirmed: host(probe, once),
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
      warned: plans(),
      warning: 'step enable: a resumed run repeats step drain, but not this step where it has succeeded',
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
      warned: plans(`${tested}.failed`),
      warning: `step undo, when: ${tested}.failed is also true if step drain fails, so this step can run although step deploy never started: write when: [drain.ok, ${tested}.failed]`,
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
  warned: { ...plans, one: rolled() },
  warning: 'always: a resumed run continues a node where it stopped in the loop roll',
  remedied: [{ ...plans, one: rolled([repeat], [repeat]) }],
  confirmed: { ...plans, one: rolled(declined) },
  story: failAndResume('web1: restart'),
  harm: 'web1 restarted under traffic',
});

const update = [onNode('install', check)];
const probed = (what: string, plans: (probe: string, when: string) => Plans, ...more: Steps): Hazard => ({
  what: `a loop depends on ${what}`,
  warned: plans(step('current', 'web*', caught, ...more), 'when: current.failed'),
  warning: 'when: current.failed makes the loop roll a rollback',
  remedied: [{ main: [step('current: version', 'web*'), loop('when: current.output != new')], one: update }],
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
    warned: prepared(),
    remedied: [prepared(repeat)],
    warning: 'even if it is needed again before step upgrade',
    story: failAndResume('web1: upgrade', refill),
    harm: 'web1 upgraded with guests',
  },
  {
    what: 'a repeated drain is reversed inside a loop',
    warned: drainAll(repeat),
    warning:
      'but not step enable for the nodes that have finished the loop roll: remove repeat_on_resume here',
    remedied: [drainAll()],
    story: failAndResume('web2: install'),
    harm: 'web1 on lb1 stays drained',
  },
];

describe.each(hazards)('if $what', ({ warned, warning, remedied, confirmed, story, harm }) => {
  const harmOf = (run: PlanRun): readonly string[] => {
    const shop = new Shop();
    story(shop, run);
    return shop.harm;
  };

  test.each(['lockstep: true', 'lockstep: false', ''])(
    'with "%s", the plan does harm unless it follows its warning',
    (head) => {
      const { run, warnings } = compile(warned, head);
      expect(warnings).toEqual([expect.stringContaining(warning)]);
      expect(harmOf(run)).toContain(harm);
      for (const plans of remedied) {
        const better = compile(plans, head);
        expect([better.warnings, harmOf(better.run)]).toEqual([[], []]);
      }
      if (confirmed !== undefined) expect(compile(confirmed, head).warnings).toEqual([]);
    },
  );

  test('the warning is the same without a cluster, and for publishing', () => {
    for (const plans of [warned, ...remedied]) {
      const { warnings } = compile(plans);
      const offline = compiledPlan(textsOf(plans), 'main', { parameters: {}, nodes: nodesWithoutCluster });
      expect(offline.warnings).toEqual(warnings);
      const proved = provePlan(sourcesOf(textsOf(plans)), 'main', { fixed: { node: 'web1' }, nodes });
      expect((proved.ok ? proved.warnings : proved.problems).map(planProblemText)).toEqual(warnings);
    }
  });
});

describe('a rollback that follows the advice', () => {
  const rollsBack = (plans: Plans, failing: string): boolean => {
    const { run, warnings } = compile(plans);
    expect(warnings).toEqual([]);
    const { site } = new Shop();
    site.run(run, failing);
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
    expect(compile(plans()).warnings).toEqual([expect.stringContaining('add require: drain')]);
    expect(rollsBack(plans('require: drain'), 'lb1: drain web1')).toBe(false);
    const { site } = new Shop();
    site.run(compile(plans('require: drain')).run, 'web1: serving', 'web1: deploy');
    expect(site.calls).toEqual(['web1: undo']);
  });

  test('can cover several steps on purpose', () => {
    const sub = [onNode('install'), onNode('configure')];
    expect(compile({ main: [...sub, onNode('undo', 'when: configure.failed')] }).warnings).toHaveLength(1);
    const main = ['name: change, plan: sub', onNode('undo', 'when: change.failed')];
    expect(['web1: install', 'web1: configure'].map((call) => rollsBack({ main, sub }, call))).toEqual([
      true,
      true,
    ]);
  });
});

const old = 'when: version.output != new';
const undo = (when: string, targets = '$node'): string => step('undo', targets, `when: ${when}`);

describe.each(shapes)('in %s, there is no warning for', (_, shape) => {
  test.each<[string, Steps]>([
    [
      'a notification of any failure',
      [onNode('build'), onNode('deploy'), onNode('slack', 'when: deploy.failed')],
    ],
    [
      'an upgrade where it is needed, and then a reboot',
      [onNode('version'), onNode('upgrade', old), 'name: boot, reboot: true, targets: $node'],
    ],
    ['a cleanup that only reports', [onNode('fetch'), onNode('deploy'), onNode('collect_logs', always)]],
    ['an update where the version is old', [onNode('version'), onNode('install', old), onNode('smoke')]],
    [
      'a checked update, asked again',
      [onNode('version', repeat), onNode('install', old, check), onNode('smoke')],
    ],
    [
      'a stop and an update with the same comparison',
      [
        onNode('version', repeat),
        onNode('stop', old),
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
      [onNode('version'), onNode('install', old), onNode('restart', 'when: install.changed', check)],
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
      [onBalancer('drain'), 'name: gate, approve: Go?', onNode('deploy'), undo('deploy.failed')],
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
    expect(compile(shape(steps)).warnings).toEqual([]);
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
])('there is no warning for %s', (_, plans) => {
  expect(compile(plans).warnings).toEqual([]);
});
