/** The answer to `GET /whoami`: a client as the node sees it. */

/** The keys from `start` on and before `end`, in byte order. A missing bound is open. */
export interface KeyBounds {
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

export interface WhoamiResponse {
  /** The user, or the name of a configured token; null if the node requires no credentials. */
  readonly name: string | null;
  /** Present if the client is served only because it is on the node's machine. */
  readonly protected?: true | undefined;
  /** May change members, users and quotas, and take backups. */
  readonly admin: boolean;
  /** The keys that all its roles together allow; sorted, and neither overlapping nor adjacent. */
  readonly read: readonly KeyBounds[];
  readonly write: readonly KeyBounds[];
}
