// Runs commands where a cluster's volume is mounted: in its container, or in a temporary one while it is stopped.

import { randomBytes } from 'node:crypto';
import { PassThrough, type Readable } from 'node:stream';
import type { Output } from '../../daemon/reporting.ts';
import type { DockerCluster } from './cluster.ts';
import { eachLine } from './engine.ts';
import { copyInto } from './files.ts';
import { ensureImage } from './image.ts';
import { checkFolderExists, type Mount, mountFlag } from './mounts.ts';

/** Saves the command's PID in the task's folder, because `docker exec` forwards no signal. */
const WITH_PID = 'mkdir -p "$0" && chmod 700 "$0" && echo $$ > "$0/pid" && exec "$@"';

export interface TaskOutput {
  readonly stdout: Pick<Output, 'write'>;
  readonly stderr: Pick<Output, 'write'>;
  /** Gives the command a terminal, so that it can ask for confirmation. */
  readonly isInteractive?: boolean;
}

export class Task implements AsyncDisposable {
  readonly container: string;
  readonly #cluster: DockerCluster;
  /** The engine can copy a file only to a folder that is not on the node's overlay. */
  readonly #folder = `/run/troupe-${randomBytes(6).toString('hex')}`;
  /** What the output shows in place of each text. */
  readonly #shown = new Map<string, string>();
  readonly #removeContainer: (() => Promise<unknown>) | undefined;

  private constructor(cluster: DockerCluster, removeContainer?: () => Promise<unknown>) {
    this.container = removeContainer ? cluster.taskName : cluster.name;
    this.#cluster = cluster;
    this.#removeContainer = removeContainer;
  }

  /** A temporary container has `mounts`, and the `preferred` image if that still exists. Errors: `SETUP`. */
  static async open(
    cluster: DockerCluster,
    mounts: readonly Mount[] = [],
    preferred = cluster.record.image,
  ): Promise<Task> {
    const { engine, options } = cluster;
    if ((await cluster.status()) === 'running') return new Task(cluster);
    await cluster.ensureVolume();
    for (const mount of mounts)
      checkFolderExists(mount, '. Restore it, or pass --forget mount to "troupe up"');
    const image = (await engine.inspect('image', preferred)) ? preferred : await ensureImage(engine, options);
    // The container ends with its input, so it is removed even if this process is killed.
    const input = new PassThrough();
    const flags = [
      '--rm',
      '--interactive',
      ...cluster.containerFlags(cluster.taskName),
      ...mounts.map(mountFlag),
    ];
    return new Promise((resolve, reject) => {
      const remove = () => {
        input.end();
        return exit;
      };
      const exit = engine.call(['run', ...flags, image, 'sh', '-c', 'echo started; exec cat'], {
        input,
        stdout: eachLine(() => resolve(new Task(cluster, remove))),
        signal: new AbortController().signal,
      });
      exit.then(() => reject(new Error(`the container ${cluster.taskName} exited`)), reject);
    });
  }

  show(text: string, replacement: string): void {
    this.#shown.set(text, replacement);
  }

  /** A temporary path in the container, which the output calls `file`. */
  pathFor(file: string): string {
    const path = `${this.#folder}/${this.#shown.size}.file`;
    this.show(path, file);
    return path;
  }

  /** Resolves to the path of the copy. */
  async upload(file: string): Promise<string> {
    const path = this.pathFor(file);
    await copyInto(this.#cluster, this.container, file, path);
    return path;
  }

  /** Runs a `troupe` command on the cluster's directory, and resolves to its exit code. */
  async run(command: string, words: readonly string[], output: TaskOutput): Promise<number> {
    const { engine, options } = this.#cluster;
    const { isInteractive } = output;
    const relay = (to: TaskOutput['stdout']) =>
      isInteractive
        ? async (from: Readable) => {
            for await (const text of from.setEncoding('utf8')) to.write(Buffer.from(this.#translate(text)));
          }
        : eachLine((line) => to.write(`${this.#translate(line)}\n`));
    const interrupt = () => void this.shell('kill -INT "$(cat "$0/pid")"', this.#folder).catch(() => {});
    const exec = ['exec', ...(isInteractive ? ['--interactive', '--tty'] : []), this.container];
    options.signal.throwIfAborted();
    options.signal.addEventListener('abort', interrupt);
    return engine
      .stream([...exec, 'sh', '-c', WITH_PID, this.#folder, ...this.#cluster.innerCommand(command, words)], {
        input: isInteractive ? 'terminal' : undefined,
        stdout: relay(output.stdout),
        stderr: relay(output.stderr),
      })
      .finally(() => options.signal.removeEventListener('abort', interrupt));
  }

  /** The script has `path` as `$0`. Resolves to its output. */
  shell(script: string, path: string): Promise<string> {
    return this.#cluster.engine.call(['exec', this.container, 'sh', '-c', script, path]);
  }

  /** It does not fail, since that would hide the command's own result. The next start removes what is left. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#removeContainer?.() ?? this.shell('rm -rf "$0"', this.#folder)).catch(() => {});
  }

  #translate(text: string): string {
    let result = this.#cluster.translate(text);
    for (const [inner, outer] of this.#shown) result = result.replaceAll(inner, () => outer);
    return result;
  }
}
