/** Where an archive is stored: a flat store of objects, whose names may contain slashes. */

export interface StoredObject {
  /** Relative to the target, such as `full/….snap`. */
  readonly name: string;
  readonly bytes: number;
}

/** Content that is too large for memory. It can be read only once. */
export interface StreamedContent {
  readonly bytes: number;
  readonly chunks: AsyncIterable<Buffer>;
}

export interface TargetCall {
  /** Aborting rejects the call at once. A write may still take effect. */
  readonly signal?: AbortSignal | undefined;
}

export interface ListOptions extends TargetCall {
  /** Only names that sort after this one, which need not exist. */
  readonly after?: string | undefined;
  /** Allows sizes of 0, which saves a directory target one system call per file. */
  readonly namesOnly?: boolean;
  /** Called for each page, which in a versioned bucket may hold nothing but deleted objects. */
  readonly progress?: (() => void) | undefined;
}

/** Every failure is an `ArchiveError` with the fault `unavailable`. */
export interface Target {
  /** For messages: the path or URL, without credentials. */
  readonly location: string;
  /** Whether the target may look empty because its volume is unmounted. */
  readonly canBeUnmounted: boolean;
  /** Whether the target may keep a delete marker for each deleted object, which slows listings. */
  readonly mayKeepVersions: boolean;
  /** Creates the target's location, if possible. Other calls fail while the location is missing. */
  prepare(call?: TargetCall): Promise<void>;
  /** Stores an object durably and atomically, replacing any object with that name. */
  put(name: string, content: Buffer | StreamedContent, call?: TargetCall): Promise<void>;
  /** Like `put`, but does nothing if the object exists. */
  putIfAbsent(name: string, content: Buffer, call?: TargetCall): Promise<void>;
  /** Undefined if there is no such object. The caller must read the result, or abort the call. */
  get(name: string, call?: TargetCall): Promise<AsyncIterable<Buffer> | undefined>;
  /** The objects below a folder such as `log/`, at any depth, in the order of their names. */
  list(folder: string, options?: ListOptions): AsyncIterable<StoredObject>;
  /** Renames an object. A failure may leave it under both names, but never loses it. */
  move(from: string, to: string, call?: TargetCall): Promise<void>;
  /** Ignores missing objects. */
  delete(names: readonly string[], call?: TargetCall): Promise<void>;
  /** Closes idle connections. */
  close(): void;
}

/** A whole object; undefined if there is none. */
export async function readObject(
  target: Target,
  name: string,
  call?: TargetCall,
): Promise<Buffer | undefined> {
  const content = await target.get(name, call);
  if (content === undefined) return undefined;
  const chunks: Buffer[] = [];
  for await (const chunk of content) chunks.push(chunk);
  return Buffer.concat(chunks);
}
