/** A node has the same colour on every page. */

import { linkTo } from '../hooks.js';

/** The number of `--node-N` in the style sheet. */
const COLOURS = 7;

const colours = new Map<string, number>();

/** Gives colours in the order of the ids. A node keeps its own when others join or leave. */
export function assignColours(ids: readonly string[]): void {
  for (const id of [...ids].sort()) if (!colours.has(id)) colours.set(id, colours.size % COLOURS);
}

/** The CSS variable with the colour of a node; grey for one that is no member. */
export function colourVariable(id: string): string {
  const colour = colours.get(id);
  return colour === undefined ? '--muted' : `--node-${colour}`;
}

export const nodeStyle = (id: string) => ({ '--node': `var(${colourVariable(id)})` });

/** The id of a node with its colour, as a link to its page. */
export function NodeName({ id }: { readonly id: string }) {
  return (
    <a class="node-name" style={nodeStyle(id)} href={linkTo('node', { id })}>
      {id}
    </a>
  );
}
