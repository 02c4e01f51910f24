/** Programs import these names from the package, so a refactoring may add to them, but never rename or remove one. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import * as client from '../src/client/public.ts';
import * as orchestration from '../src/orchestration/index.ts';
import * as nets from '../src/orchestration/nets/public.ts';

test.each([
  [
    'futurestore',
    client,
    `BatchBuilder CancelledError CircularWaitError Client FutureRejectedError FuturestoreError IdentityRefusedError
     OperationFailedError TimedOutError advanceTurn bytesOf claimKey connect connectWithProfile consoleToken declareOperation
     deleteOperation endConsoleLogin errorDefinitions isConsoleUrl isTransient jsonOf loadProfile openTunnel proxyProblem
     readNodeTurn rejectOperation relayOfProfile resolveOperation sectionOfProfile shownProxy takeTurn textOf touchOperation
     turnBusyMs turnQueuedMs turnRetryMs whyQueued`,
  ],
  [
    'futurestore/orchestration',
    orchestration,
    'InvalidPlanError Orchestration OrchestrationError planDirectory planTexts',
  ],
  ['futurestore/nets', nets, 'check fire incidenceOfNet readPnml'],
])('%s keeps its exports', (_name, exports, names) => {
  expect(names.split(/\s+/).filter((name) => !(name in exports))).toEqual([]);
});

test.each([
  ['futurestore', client],
  ['futurestore/nets', nets],
])('the built package gives %s nothing that only its own modules use', (name, exports) => {
  const program = `console.log(Object.keys(await import('${name}')).join())`;
  const printed = execFileSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
  });
  expect(printed.trim().split(',')).toEqual(Object.keys(exports).sort());
});
