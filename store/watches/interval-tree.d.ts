/** The package's own types import files without extensions, which `NodeNext` does not resolve. */
declare module '@flatten-js/interval-tree' {
  /** Includes both bounds. */
  type Interval = [low: string, high: string];

  export class IntervalTree<Value> {
    insert(interval: Interval, value: Value): void;
    remove(interval: Interval, value: Value): void;
    /** The values of the intervals that overlap this one. */
    search(interval: Interval): Value[];
  }
}
