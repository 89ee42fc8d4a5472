/** Shortens the ids of nodes for the diagram, and keeps what tells them apart. */

const IN_CIRCLE_MAX = 6;
const CAPTION_MAX = 13;

export interface Label {
  /** Empty if nothing short enough identifies the node. */
  readonly inCircle: string;
  /** Absent if the circle shows the whole id, or all of it that is worth the space. */
  readonly caption?: string;
}

/** One label for each id: `quorumkv-0` has "0" in its circle, and the id as its caption. */
export function createLabels(ids: readonly string[]): readonly Label[] {
  if (allFit(ids, IN_CIRCLE_MAX)) return ids.map((id) => ({ inCircle: id }));
  const words = ids.map((id) => id.match(/[a-z]+|\d+|[^a-z\d]+/gi) ?? []);
  const before = countCommonWords(words);
  const after = countCommonWords(words.map((ofId) => ofId.slice(before).reverse()));
  const cores = words.map((ofId) => ofId.slice(before, ofId.length - after).join(''));
  const areWhole = allFit(ids, CAPTION_MAX);
  return ids.map((id, at) => {
    const core = cores[at] ?? '';
    if (allFit(cores, IN_CIRCLE_MAX)) return { inCircle: core, ...(areWhole && { caption: id }) };
    const clipped = clipMiddle(`${before > 0 ? '…' : ''}${core}${after > 0 ? '…' : ''}`);
    return { inCircle: '', caption: areWhole ? id : clipped };
  });
}

const allFit = (texts: readonly string[], max: number): boolean => texts.every(({ length }) => length <= max);

/** The words with which all lists begin; each list keeps at least one. */
function countCommonWords(lists: readonly (readonly string[])[]): number {
  const [first = []] = lists;
  return first.findIndex((word, at) => lists.some((list) => list[at] !== word || at === list.length - 1));
}

function clipMiddle(text: string): string {
  const half = (CAPTION_MAX - 1) / 2;
  return text.length <= CAPTION_MAX ? text : `${text.slice(0, half)}…${text.slice(-half)}`;
}
