/** An operator's signature on work, and what it covers. */

export interface SignedText {
  /** The exact text that was signed. It is the JSON of a `SignedWork`. */
  readonly text: string;
  /** The name of the operator's key, as in the profiles of the relays. */
  readonly key: string;
  /** Ed25519, in base64. */
  readonly signature: string;
}

/** The statement that an operator signs. */
export interface SignedWork {
  readonly kind: 'catalog' | 'encrypted_catalog' | 'update' | 'program' | 'plan';
  /** Only these nodes may carry it out. */
  readonly nodes: readonly string[];
  /** The signature is valid only for dry runs. */
  readonly noop?: true;
  /** The signature expires at this cluster time, in milliseconds since 1970. */
  readonly untilMs: number;
  /** A node accepts each id only once. For a plan, the id names the plan's version instead, and can be reused. */
  readonly id: string;
  /**
   * JSON text, which depends on `kind`:
   * - `catalog`: the Puppet catalog.
   * - `encrypted_catalog`: a `StoredPackage`, which refers to the encrypted catalog.
   * - `update`: `PackageFacts`, which describe the release to install.
   * - `program`: the work to run, such as a task, as `canonicalWorkJson` writes it.
   * - `plan`: a `SignedPlan`.
   */
  readonly content: string;
}
