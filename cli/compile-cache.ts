// Keeps the compiled code of the command's bundles. The cache is inside the package, so only someone who can change the
// code can change it, and it goes away with the package. Unlike Node's own cache, it works on Node.js 20, and it is
// taken after a command has run, so that it has the functions that V8 compiles on their first call.
import { createHash } from 'node:crypto';
import {
  accessSync,
  constants,
  mkdirSync,
  readFileSync,
  renameSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, sep } from 'node:path';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';

/** A process that is still running writes the cache after this time, when a host or an agent has started. */
const FLUSH_MS = 10_000;
/** On a full disk, every run would leave temporary files behind. */
const MIN_FREE_BYTES = 64 * 1024 * 1024;
const CHECKSUM_BYTES = 20;

interface Entry {
  readonly path: string;
  /** It changes with the version of V8, and with the flags that a host or an agent sets after its start. */
  readonly tag: number;
  /** Identifies the contents of the bundle. V8 checks only their length. */
  readonly version: string;
}

export function useCompileCache(dist: string): void {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  if (NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE !== undefined) return;
  // Files that root leaves in a user's installation would keep that user from removing it.
  if (statSync(dist).uid !== process.geteuid?.()) return;
  const cache = new CompileCache(join(dist, '.compile-cache'));
  const { extensions } = createRequire(dist + sep);
  const loadUncached = extensions['.js'];
  extensions['.js'] = (module, file) => {
    const script = file.startsWith(dist + sep) && file.endsWith('.cjs') && cache.compile(file);
    if (!script) return loadUncached(module, file);
    const run = script.runInThisContext();
    run.call(module.exports, module.exports, createRequire(file), module, file, dirname(file));
  };
  process.once('exit', () => cache.flush());
  setTimeout(() => cache.flush(), FLUSH_MS).unref();
}

class CompileCache {
  readonly #directory: string;
  readonly #loaded = new Map<Entry, Script>();
  #hasMissed = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Undefined for a bundle that calls `import()`, which a script cannot. */
  compile(filename: string): Script | undefined {
    const tag = cachedDataVersionTag();
    const { ino, ctimeMs } = statSync(filename);
    const entry = {
      // Releases of Node.js patch V8 without changing the tag.
      path: join(this.#directory, `${basename(filename)}.${process.version}-${process.arch}.${tag}`),
      tag,
      version: `${ino} ${ctimeMs}`,
    };
    const cachedData = read(entry);
    const source = readFileSync(filename, 'utf8');
    if (!cachedData && source.includes('import(')) return undefined;
    const code = `(function (exports, require, module, __filename, __dirname) {${source}\n})`;
    const script = new Script(code, { filename, cachedData });
    this.#loaded.set(entry, script);
    if (cachedData && !script.cachedDataRejected) return script;
    this.#hasMissed = true;
    // By the time of the flush, the tag may have changed.
    write(entry, script);
    return script;
  }

  /** Each command has its own bundle, so its first run misses, and adds its functions to the shared entries too. */
  flush(): void {
    for (const [entry, script] of this.#loaded)
      if (this.#hasMissed && entry.tag === cachedDataVersionTag()) write(entry, script);
    this.#loaded.clear();
  }
}

/** V8 can crash on damaged data. */
function checksumOf({ version }: Entry, data: Buffer): Buffer {
  return createHash('sha1').update(version).update(data).digest();
}

function read(entry: Entry): Buffer | undefined {
  try {
    const bytes = readFileSync(entry.path);
    const data = bytes.subarray(CHECKSUM_BYTES);
    return checksumOf(entry, data).equals(bytes.subarray(0, CHECKSUM_BYTES)) ? data : undefined;
  } catch {
    return undefined;
  }
}

function write(entry: Entry, script: Script): void {
  const directory = dirname(entry.path);
  const draft = `${entry.path}.${process.pid}`;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    accessSync(directory, constants.W_OK);
    const { bavail, bsize } = statfsSync(directory);
    if (bavail * bsize < MIN_FREE_BYTES) return;
    const data = script.createCachedData();
    writeFileSync(draft, Buffer.concat([checksumOf(entry, data), data]));
    renameSync(draft, entry.path);
  } catch {
    // The command works without its cache.
  }
}
