/** Users, roles, tokens and quotas in the HTTP API. */

/** Controls access to the keys that begin with `prefix`. `write` includes `read`. */
export interface AccessRule {
  /** An empty prefix matches every key. The longest matching prefix wins. */
  readonly prefix: string;
  /** `deny` allows neither reading nor writing. */
  readonly right: 'read' | 'write' | 'deny';
}

/** A single key, or the range from `start` to `end` (exclusive). Omit `end` for no upper bound. */
export type RuleKeys =
  | { readonly key: string }
  | { readonly start: string; readonly end?: string | undefined };

/**
 * A permission granted through the etcd API. It adds to other rights, but can't override a `deny`.
 */
export type RangeRule = RuleKeys & { readonly right: 'read' | 'write' };

/** Changes to a user. Omitted fields stay unchanged. */
export interface UserChange {
  /** Replaces all roles. `admin` may do everything. */
  readonly roles?: readonly string[];
  /** Roles to add. */
  readonly grant?: readonly string[];
  /** Roles to remove. */
  readonly revoke?: readonly string[];
  /** For clients of the etcd API; null removes it. */
  readonly password?: string | null;
  /** Null restores the limit from the servers' configuration. */
  readonly requestsPerSecond?: number | null;
  /** Keys and jobs read or written per second on each node. Null restores the configured limit. */
  readonly operationsPerSecond?: number | null;
  /** Bytes read or written per second on each node. Null restores the configured limit. */
  readonly bytesPerSecond?: number | null;
}

/** Changes to a role. Omitted fields stay unchanged. */
export interface RoleChange {
  /** Replaces all rules, including range rules. */
  readonly rules?: readonly AccessRule[];
  /** Replaces the rules for single keys and ranges, which are additive, like etcd's permissions. */
  readonly ranges?: readonly RangeRule[];
  /** Rules to add. Each replaces any rule with the same prefix. */
  readonly grant?: readonly AccessRule[];
  /** Prefixes whose rules are removed. */
  readonly revoke?: readonly string[];
}

/** The response to `GET /auth`. */
export interface AuthResponse {
  /** Whether all nodes require credentials, whatever their configuration says. */
  readonly required: boolean;
  /** The users, with the ids of their tokens. */
  readonly users: readonly {
    readonly name: string;
    readonly roles: readonly string[];
    readonly tokens: readonly { readonly id: string; readonly created: string; readonly label?: string }[];
    readonly hasPassword: boolean;
    readonly requestsPerSecond?: number;
    readonly operationsPerSecond?: number;
    readonly bytesPerSecond?: number;
  }[];
  /** The roles, with their rights. */
  readonly roles: readonly {
    readonly name: string;
    readonly rules: readonly AccessRule[];
    /** Absent if there are none. */
    readonly ranges?: readonly RangeRule[];
  }[];
}

/** The body of `PUT /auth/quotas`. Without a limit, it removes the quota. */
export interface QuotaRequest {
  readonly prefix: string;
  readonly keysMax?: number | undefined;
  readonly bytesMax?: number | undefined;
}

/** The response to `GET /auth/quotas`. */
export interface QuotasResponse {
  /** The limits and current usage of each prefix. */
  readonly quotas: readonly {
    readonly prefix: string;
    /** The limits; absent: none. Bytes count keys and values together. */
    readonly keysMax?: number;
    readonly bytesMax?: number;
    /** The current usage. */
    readonly keys: number;
    readonly bytes: number;
  }[];
}

/** The response to `POST /auth/users/<name>/tokens`. The token is returned only once. */
export interface TokenResponse {
  /** The id used to revoke the token. */
  readonly id: string;
  /** The secret, for the `auth.token` option or the `Authorization` header. */
  readonly token: string;
}
