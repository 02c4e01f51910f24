/**
 * One in-process connection to the server, with the session that its writes use.
 *
 * A write involves up to three identities. The producer is the name that the store records on the future. The subject is the principal
 * whose permissions apply. The optional author is stored with the future, and a run that the write creates has that author's permissions.
 */
import { PortRequests, type AnswerBody, type Operation } from '../../../protocol/index.ts';
import type { Credential, Principal } from '../../../protocol/scopes/index.ts';
import type {
  Environment,
  ServerEvent,
  ServerPort,
  ServerRequest,
  ServerRequestBody,
} from '../server-port.ts';
import { suspend } from './coroutines.ts';
import type { Coroutine, Driver } from './driver.ts';

const sessionGraceMs = 60_000;

export interface ConnectionOptions {
  readonly port: Pick<ServerPort, 'submit' | 'notify'>;
  /** Returns an unused connection number. */
  readonly nextConnection: () => number;
  readonly environment: Pick<Environment, 'randomBytes'>;
  readonly driver: Driver;
}

type WriteMarks = Pick<Extract<ServerRequestBody, { readonly kind: 'write' }>, 'author' | 'byServer'>;

export class Connection {
  readonly id: number;
  readonly #options: ConnectionOptions;
  /** The name under which its writes are recorded. */
  readonly #producer: string;
  readonly #requests: PortRequests<ServerRequestBody>;
  readonly #outbox: ServerRequest[] = [];
  #session: string | undefined;
  /** The number of the session's last write. */
  #sequence = 0;

  constructor(options: ConnectionOptions, producer: string) {
    this.id = options.nextConnection();
    this.#options = options;
    this.#producer = producer;
    this.#requests = new PortRequests(this.id, (request) => this.#enqueue(request));
  }

  request(body: ServerRequestBody): Coroutine<AnswerBody> {
    return suspend((resume) => this.#requests.send(body, resume));
  }

  /**
   * Each write reopens the session for its `subject`, so the store applies that principal's policies, and refuses a revoked principal.
   * Without `credential`, only a revocation by name applies.
   */
  *write(
    subject: Principal,
    operations: readonly Operation[],
    marks: WriteMarks = {},
    credential: Credential = subject,
  ): Coroutine<AnswerBody> {
    this.#session ??= Buffer.from(this.#options.environment.randomBytes(16)).toString('hex');
    this.#sequence += 1;
    const session = this.#session;
    const sequence = this.#sequence;
    const open: ServerRequestBody = {
      kind: 'session_open',
      session,
      principal: this.#producer,
      graceMs: sessionGraceMs,
      resume: sequence > 1,
      subject: { principal: subject, credential },
    };
    // The answer is not awaited: the write must follow directly, before another write reopens the session for a different subject.
    this.#requests.send(open, ({ kind }) => {
      if (kind === 'failed') this.#discardSession(session);
    });
    const answer = yield* this.request({
      kind: 'write',
      session,
      principal: this.#producer,
      sequence,
      // No write is ever sent again, so the server need not remember its answers to earlier ones.
      answeredBelow: sequence,
      operations,
      ...marks,
    });
    if (answer.kind === 'failed' && answer.failure.code === 'SESSION_EXPIRED') this.#discardSession(session);
    return answer;
  }

  receive(answer: Extract<ServerEvent, { kind: 'answer' }>): void {
    this.#requests.receive(answer);
  }

  close(): void {
    this.#options.port.notify([{ kind: 'closed', connection: this.id, session: this.#session }]);
  }

  /** Makes the next write open a new session, unless this one has been replaced already. */
  #discardSession(session: string): void {
    if (this.#session !== session) return;
    this.#session = undefined;
    this.#sequence = 0;
  }

  /** The server must not be called while it delivers events, so requests are submitted together in the next tick. */
  #enqueue(request: ServerRequest): void {
    const { driver, port } = this.#options;
    if (this.#outbox.length === 0) driver.defer(() => port.submit(this.#outbox.splice(0)));
    this.#outbox.push(request);
  }
}
