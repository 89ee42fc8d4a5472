/** A violated invariant: the state can't be trusted any more, and the node must stop. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

/** @param broken the message; frequent checks pass a function, to avoid building the string */
export function invariant(holds: boolean, broken: string | (() => string)): asserts holds {
  if (!holds) throw new InvariantError(`invariant broken: ${typeof broken === 'string' ? broken : broken()}`);
}
