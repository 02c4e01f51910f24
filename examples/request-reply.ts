/** A coordinator and an agent await each other's futures, so it does not matter which starts first. Run `npm run example:request-reply`. */
import { randomUUID } from 'node:crypto';
import { connectWithProfile, FuturestoreError, textOf } from 'futurestore';

const coordinator = connectWithProfile('.futurestore/admin.yaml', { timeoutMs: 30_000 });
const agent = connectWithProfile('.futurestore/agents/web1.yaml', { timeoutMs: 30_000 });
const id = randomUUID();
const request = `nodes/web1/requests/${id}`;
const reply = `nodes/web1/out/replies/${id}`;

const serve = async (): Promise<void> => {
  // If the agent is lost from here on, the coordinator's await fails instead of waiting for ever.
  await agent.declare(reply);
  const version = textOf(await agent.await(request));
  await agent.resolve(reply, `web1 runs version ${version}`);
};

const ask = async (): Promise<void> => {
  await coordinator.resolve(request, '2.4');
  console.log(textOf(await coordinator.await(reply)));
  await coordinator.batch((batch) => batch.delete(request).delete(reply));
};

try {
  await Promise.all([serve(), ask()]);
  // Another node's keys are outside the agent's scope.
  await agent.get('nodes/web2/out/url');
} catch (error) {
  if (!(error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')) throw error;
  console.log(error.message);
} finally {
  await Promise.all([coordinator.close(), agent.close()]);
}
