/**
 * The part of `koffi` that is used. It is optional, so its own types may not be installed.
 */
declare module 'koffi' {
  interface NativeFunction {
    (...args: readonly number[]): number;
    /** Called in another thread. */
    async(pad: number, done: () => void): void;
  }

  const koffi: {
    /** Null: the libraries of this process. `func` throws if there is no such function. */
    load(path: null): { func(definition: string): NativeFunction };
  };
  export = koffi;
}
