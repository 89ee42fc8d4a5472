/** An inconsistent state machine must not continue: the error stops the node. */
export function invariant(holds: boolean, broken: string): asserts holds {
  if (!holds) throw new Error(`invariant of the state machine broken: ${broken}`);
}
