/** The command that changes a user, a role or a setting (`auth-rows.ts`). */

export type AuthKind = 'user' | 'role' | 'setting';

/** The size limit of one record, since every node keeps all of them in memory. */
export const AUTH_RECORD_BYTES_MAX = 64 * 1024;

export interface AuthCommand {
  readonly op: 'auth';
  readonly kind: AuthKind;
  readonly name: string;
  /** If absent, the record is deleted. */
  readonly record?: Uint8Array;
  /** The record must be at this revision; 0 requires that it does not exist. */
  readonly ifRevision: number;
}

export type AuthResult =
  | { readonly status: 'set'; readonly revision: number }
  | { readonly status: 'deleted'; readonly revision: number }
  | { readonly status: 'revision-mismatch'; readonly currentRevision: number };

/**
 * Whether the command may take a right away. Only creating a user can't: a new role may deny keys.
 */
export function mayRevoke({ kind, ifRevision }: AuthCommand): boolean {
  return kind !== 'user' || ifRevision !== 0;
}
