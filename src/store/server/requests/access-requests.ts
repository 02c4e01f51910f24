/**
 * Requests about policies and revocations, on the server that receives them. A change goes through the log, and takes effect
 * on every server at the same place in it.
 *
 * It also supplies what a write records about its writer: the author of values, and events such as who approved a run.
 */
import {
  limits,
  type AccessState,
  type Failure,
  type Operation,
  type RevocationRecord,
} from '../../../protocol/index.ts';
import { eventNotesOf } from '../../../protocol/events/index.ts';
import {
  mayBePath,
  canonicalJson,
  keepsAuthor,
  type PolicyDocument,
} from '../../../protocol/scopes/index.ts';
import {
  revocationId,
  type AccessCommand,
  type Authorship,
  type Store,
  type WriteEvents,
} from '../../state/index.ts';
import type { Membership } from '../members/membership.ts';
import type { PeerStatuses } from '../members/peer-statuses.ts';
import type { GatewayEvent, GatewayRequest } from '../port.ts';

export type AccessChangeRequest = Extract<
  GatewayRequest,
  { readonly kind: 'acl_apply' | 'acl_revoke' | 'acl_restore' }
>;

interface AccessRequestsOptions {
  readonly self: number;
  readonly membership: Pick<Membership, 'directory'>;
  readonly store: () => Store;
  readonly statuses: Pick<PeerStatuses, 'statusOf'>;
  readonly wallMs: () => number;
  readonly filePolicies?: (() => PolicyDocument) | undefined;
}

/** The sources of variables that may be paths into nested claims, such as 'list:realm_access.roles'. */
const claimPathsIn = ({ realms }: PolicyDocument): readonly string[] =>
  Object.values(realms)
    .flatMap(({ vars = {} }) => Object.values(vars))
    .filter((source) => mayBePath(/^(?:claim|list):(.*)/.exec(source)?.[1] ?? ''));

/** These releases accept such a source, but find no nested claim, and so skip the denies that depend on it. */
const releasesWithoutClaimPaths = /^0\.[0-5]\./;

export class AccessRequests {
  readonly #options: AccessRequestsOptions;
  /** How many revocations had ended too early at the last `takeClockChange`. */
  #endedEarlyCount = 0;

  constructor(options: AccessRequestsOptions) {
    this.#options = options;
  }

  /** The command for the log, or a refusal if any server may be too old for it. */
  check(request: AccessChangeRequest): { readonly command: AccessCommand } | { readonly failure: Failure } {
    const message = this.#claimPathProblem(request);
    return message === undefined
      ? { command: commandOf(request) }
      : { failure: { code: 'ACCESS_REFUSED', message } };
  }

  /** 0.5 speaks the same peer protocol, so only the release in a member's status tells whether it reads paths. */
  #claimPathProblem(request: AccessChangeRequest): string | undefined {
    if (request.kind !== 'acl_apply') return undefined;
    const { self, membership, statuses, store, filePolicies } = this.#options;
    const inForce = store().access?.policies?.document ?? filePolicies?.();
    const known = inForce === undefined ? [] : claimPathsIn(inForce);
    const added = claimPathsIn(documentOf(request.document)).find((source) => !known.includes(source));
    if (added === undefined) return undefined;
    for (const { id, name } of membership.directory.current) {
      if (id === self) continue;
      const release = statuses.statusOf(id)?.version;
      if (release === undefined)
        return `${name} (member ${id}) has not reported its version, and may not support ${added}: start it, replace it if it is lost, or try another server`;
      if (releasesWithoutClaimPaths.test(release))
        return `${name} (member ${id}) runs ${release}, which would skip the rules that depend on ${added}: upgrade all servers first`;
    }
    return undefined;
  }

  /** The author of a write, and those of its keys that store their author. Undefined if it has no such keys. */
  authorship(author: string, operations: readonly Operation[]): Authorship | undefined {
    const keys = operations.map(({ key }) => key).filter(keepsAuthor);
    if (keys.length === 0) return undefined;
    return { author, keys };
  }

  /** The events that a write records. Undefined if there are none. */
  writeEvents(principal: string, operations: readonly Operation[]): WriteEvents | undefined {
    const notes = eventNotesOf(principal, operations);
    if (notes === undefined) return undefined;
    return { lastNumber: this.#options.store().lastEvent, notes };
  }

  /** The answer to `acl_get`. Until policies are applied, it has revision 0, an empty document, and this server's policy file. */
  state(): AccessState {
    const access = this.#options.store().access;
    return {
      revision: access?.revision ?? 0,
      document: access?.document ?? new Uint8Array(0),
      ...(access?.policies === undefined && this.#policyFile()),
      revocations: this.#revocations(),
    };
  }

  /** A revocation ends only when both cluster time and this server's wall clock, which also judges credentials, have passed its end. */
  #revocations(): readonly RevocationRecord[] {
    return [...(this.#options.store().access?.revocations ?? []), ...this.#endedEarly()];
  }

  #endedEarly(): readonly RevocationRecord[] {
    const ended = this.#options.store().access?.endedRevocations ?? [];
    const wallMs = this.#options.wallMs();
    const count = ended.findIndex(({ untilMs = Infinity }) => untilMs <= wallMs);
    return count === -1 ? ended : ended.slice(0, count);
  }

  /** Whether the request removes a revocation that only the gateways enforce. The log's result then reports no change. */
  removesEndedEarly(request: AccessChangeRequest): boolean {
    if (request.kind !== 'acl_restore') return false;
    const id = revocationId(request.revocation);
    return this.#endedEarly().some(({ revocation }) => revocationId(revocation) === id);
  }

  /** Whether the wall clock has crossed the end of a revocation since the last call, so that the gateways need a new event. */
  takeClockChange(): boolean {
    const countBefore = this.#endedEarlyCount;
    this.#endedEarlyCount = this.#endedEarly().length;
    return this.#endedEarlyCount !== countBefore;
  }

  /** Omitted if the file is too large to be applied, since it might not fit into a frame. */
  #policyFile(): Pick<AccessState, 'fileDocument'> {
    const { filePolicies } = this.#options;
    if (filePolicies === undefined) return {};
    const fileDocument = new TextEncoder().encode(canonicalJson(filePolicies()));
    return fileDocument.length <= limits.policyDocumentBytesMax ? { fileDocument } : {};
  }

  /** The event for the gateways. Undefined until policies or revocations are applied; the policy files apply meanwhile. */
  gatewayEvent(): Extract<GatewayEvent, { readonly kind: 'access' }> | undefined {
    const store = this.#options.store();
    const { access } = store;
    if (access === undefined) return undefined;
    const revocations = this.#revocations().map(({ revocation }) => revocation);
    const endedCount = revocations.length - access.revocations.length;
    return {
      kind: 'access',
      revision: store.revision,
      document: access.policies?.document,
      revocations,
      ...(endedCount > 0 && { endedCount }),
    };
  }
}

/** `bytes` is canonical JSON that has been checked. */
const documentOf = (bytes: Uint8Array): PolicyDocument =>
  JSON.parse(Buffer.from(bytes).toString('utf8')) as PolicyDocument;

const commandOf = (request: AccessChangeRequest): AccessCommand => {
  switch (request.kind) {
    case 'acl_apply': {
      const { kind, by, document, ifRevision, byServer } = request;
      return {
        kind,
        by,
        document,
        ...(ifRevision !== undefined && { ifRevision }),
        // Charges each value to the principal that wrote it. Stored commands may lack the flag.
        strictQuotas: true,
        ...(byServer && { byServer }),
      };
    }
    case 'acl_revoke': {
      const { kind, by, revocation, untilMs } = request;
      return { kind, by, revocation, ...(untilMs !== undefined && { untilMs }) };
    }
    case 'acl_restore': {
      const { kind, by, revocation } = request;
      return { kind, by, revocation };
    }
    default:
      return request satisfies never;
  }
};
