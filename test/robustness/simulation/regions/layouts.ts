/** Where the nodes stand, and how far apart. */

export type Region =
  | 'East US'
  | 'Central US'
  | 'West US 2'
  | 'West Europe'
  | 'Japan East'
  | `Zone ${1 | 2 | 3}`;

/**
 * Median round trips between regions of Azure, from Microsoft's "Azure network round-trip latency
 * statistics" for the 30 days to 9 April 2024. Where its two directions differ by a few
 * milliseconds, one stands for both.
 * https://learn.microsoft.com/azure/networking/azure-network-latency
 */
const ROUND_TRIPS: readonly (readonly [Region, Region, ms: number])[] = [
  ['East US', 'Central US', 32],
  ['East US', 'West US 2', 67],
  ['Central US', 'West US 2', 39],
  ['East US', 'West Europe', 84],
  ['Central US', 'West Europe', 109],
  ['West US 2', 'West Europe', 145],
  ['East US', 'Japan East', 158],
  ['West Europe', 'Japan East', 226],
];

/** Assumed for two machines of one region, whatever their zones. */
const LOCAL_ROUND_TRIP_MS = 1;

export function roundTripMs(one: Region, other: Region): number {
  if (one === other || [one, other].every((name) => name.startsWith('Zone'))) return LOCAL_ROUND_TRIP_MS;
  const found = ROUND_TRIPS.find(([a, b]) => (a === one && b === other) || (a === other && b === one));
  if (found === undefined) throw new Error(`the round trip between ${one} and ${other} is not listed`);
  return found[2];
}

export interface Layout {
  readonly name: string;
  /** The region of each node. */
  readonly voters: readonly Region[];
  readonly learners?: readonly Region[];
}

export const CONTINENT: Layout = {
  name: 'one continent',
  voters: ['East US', 'East US', 'Central US', 'Central US', 'West US 2'],
};

export const WORLD: Layout = {
  name: 'three continents',
  voters: ['East US', 'East US', 'West Europe', 'West Europe', 'Japan East'],
};

export const WITH_LEARNER: Layout = { ...CONTINENT, learners: ['West Europe'] };

export const ZONES: Layout = { name: 'one region', voters: ['Zone 1', 'Zone 2', 'Zone 3'] };

export const FIVE_IN_ZONES: Layout = { ...ZONES, voters: [...ZONES.voters, 'Zone 2', 'Zone 3'] };

export const regionsOf = ({ voters, learners = [] }: Layout): readonly Region[] => [
  ...new Set([...voters, ...learners]),
];
