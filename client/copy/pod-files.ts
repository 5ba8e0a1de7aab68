// The methods of a pod's handle that copy bytes, files and directories.
import { mkdir } from 'node:fs/promises';
import { basename, posix, resolve } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { checkArgument, fields, limit, must, ofType, type Rule } from '../../schemas/options.ts';
import { asOperand } from '../../schemas/protocols/command-setup.ts';
import type { Client } from '../client.ts';
import { BoundedOutput, needing } from '../command-output.ts';
import { execInTurn } from '../command-queue.ts';
import { IN_CONTAINER, isContent, PATH } from '../run.ts';
import type { CopyOptions, CopyOutOptions, WriteFileOptions } from '../types.ts';
import { packBytes } from './pack.ts';
import { replaceFile } from './replace-file.ts';
import {
  download,
  exitCodeOf,
  extractAt,
  forwardStderr,
  meansContents,
  mustExist,
  type Remote,
  targetOf,
  upload,
} from './transfer.ts';
import { NAME_IS_USED } from './unpack.ts';

const LIMITS = { readBytes: 64 * 2 ** 20, copyBytes: 4 * 2 ** 30, entries: 1_000_000, stderrBytes: 2_048 };
/** How the C library describes ENOENT. Only tar's first message counts, because another error can cause it later. */
const NO_FILE = /^(?:(?!\ntar: ).)*No such file or directory/s;

const COPY_OPTIONS = fields<CopyOptions>(IN_CONTAINER);
const COPY_OUT_OPTIONS = fields<CopyOutOptions>({ maxBytes: limit, ...IN_CONTAINER });
const WRITE_OPTIONS = fields<WriteFileOptions>({
  mode: must('an integer from 0o1 to 0o777', (mode) => mode !== 0 && (Number(mode) & 0o777) === mode),
  atomic: ofType('boolean'),
  ...IN_CONTAINER,
});

export class PodFiles {
  readonly #client: Client;
  readonly #pod: string;

  constructor(client: Client, pod: string) {
    this.#client = client;
    this.#pod = pod;
  }

  async writeFile(path: string, content: string | Uint8Array, options: WriteFileOptions): Promise<void> {
    checkArgument(must('a string or a Uint8Array', isContent), content, 'writeFile: content');
    if (/(^|\/)\.{0,2}$/.test(path))
      throw new TroupeError('BAD_REQUEST', 'writeFile: path: must name a file');
    const bytes = typeof content === 'string' ? Buffer.from(content) : content;
    const pack = (name: string) => packBytes(name, bytes, options.mode ?? 0o644);
    await this.#withParents(path, options, () =>
      this.#attempt('writeFile', path, options, WRITE_OPTIONS, (remote) =>
        options.atomic ? replaceFile(remote, bytes, options.mode) : extractAt(path, pack, remote),
      ),
    );
  }

  async copyIn(localPath: string, path: string, options: CopyOptions): Promise<void> {
    checkArgument(PATH, localPath, 'copyIn: localPath');
    checkArgument(PATH, path, 'copyIn: path');
    await mustExist(localPath);
    const inside =
      path.endsWith('/') && !meansContents(localPath)
        ? posix.join(path, basename(resolve(localPath)))
        : undefined;
    await this.#withParents(inside ?? path, options, () =>
      this.#attempt('copyIn', path, options, COPY_OPTIONS, async (remote) =>
        upload(localPath, inside ?? (await targetOf(localPath, remote)), remote),
      ),
    );
  }

  async readFile(path: string, options: CopyOutOptions): Promise<Buffer> {
    const maxBytes = options?.maxBytes ?? LIMITS.readBytes;
    const content = new BoundedOutput(maxBytes);
    await this.#attempt('readFile', path, options, COPY_OUT_OPTIONS, async (remote) => {
      await using cat = await remote.run(['cat', '--', asOperand(path)]);
      const read = async (): Promise<void> => {
        for await (const bytes of cat.stdout) {
          content.add(bytes);
          if (content.isTruncated) throw this.#tooLarge(path, `${maxBytes} bytes: raise maxBytes`);
        }
      };
      const ended = Promise.all([read(), forwardStderr(remote, cat)]);
      return await ended.then(() => cat.exit).catch(needing('cat', 'readFile'));
    });
    return content.bytes;
  }

  async copyOut(path: string, localPath: string, options: CopyOutOptions): Promise<void> {
    checkArgument(PATH, localPath, 'copyOut: localPath');
    const maxBytes = options?.maxBytes ?? LIMITS.copyBytes;
    let bytes = 0;
    let entries = 0;
    let skipReason: string | undefined;
    let lostName: string | undefined;
    const onFile = (size: number): void => {
      bytes += size;
      if (bytes > maxBytes) throw this.#tooLarge(path, `${maxBytes} bytes: raise maxBytes`);
    };
    const onEntry = (): void => {
      entries += 1;
      if (entries > LIMITS.entries) throw this.#tooLarge(path, `${LIMITS.entries} files`);
    };
    await this.#attempt('copyOut', path, options, COPY_OUT_OPTIONS, async (remote) => {
      const onSkipped = (name: string, reason: string): void => {
        skipReason = reason;
        if (reason === NAME_IS_USED) lostName ??= name;
        remote.onSkipped(name, reason);
      };
      if (localPath.endsWith('/')) await mkdir(localPath, { recursive: true });
      return download({ ...remote, onFile, onEntry, onSkipped }, localPath);
    });
    // A client need not listen to warnings, so lost content is an error.
    if (lostName !== undefined)
      throw new TroupeError(
        'BAD_REQUEST',
        `copyOut: cannot copy ${this.#describe(lostName)}: ${NAME_IS_USED}`,
      );
    if (entries === 1 && skipReason)
      throw new TroupeError('BAD_REQUEST', `copyOut: cannot copy ${this.#describe(path)}: ${skipReason}`);
    if (entries > 0) return;
    throw new TroupeError(
      'NOT_FOUND',
      `copyOut: tar sent nothing for ${this.#describe(path)}. A simulated container has no files: ` +
        'return an archive from images[NAME].run.exec of startCluster',
    );
  }

  /** The parent directories usually exist, so they are only created after a failure. */
  async #withParents(path: string, options: CopyOptions, copy: () => Promise<void>): Promise<void> {
    try {
      await copy();
    } catch (error) {
      if (!(error instanceof TroupeError && error.code === 'NOT_FOUND' && error.details.exitCode))
        throw error;
      const parent = posix.dirname(path);
      const { container, signal } = options;
      await this.#attempt('mkdir', parent, { container, signal }, COPY_OPTIONS, async (remote) => {
        const command = await remote.run(['mkdir', '-p', '--', parent]);
        return exitCodeOf(remote, command).catch(needing('mkdir', 'a copy into a new directory'));
      });
      await copy();
    }
  }

  /** `work` resolves to the exit code of the container's program. If that failed, its stderr becomes the error. */
  async #attempt(
    operation: string,
    path: string,
    options: CopyOptions,
    rule: Rule,
    work: (remote: Remote) => Promise<number>,
  ): Promise<void> {
    checkArgument(PATH, path, `${operation}: path`);
    checkArgument(rule, options, `${operation}: options`);
    const { container, signal } = options;
    const stderr = new BoundedOutput(LIMITS.stderrBytes);
    const { onWarning } = this.#client.raw.requester;
    const exitCode = await work({
      path,
      operation,
      run: (command, stdin) => execInTurn(this.#client, this.#pod, command, { container, stdin, signal }),
      onBytes: () => {},
      onSkipped: (name, reason) => onWarning(`${operation}: skipping ${JSON.stringify(name)}: ${reason}`),
      onStderr: (bytes) => stderr.add(bytes),
    }).finally(() => signal?.throwIfAborted());
    const said = JSON.stringify(stderr.text.trim()) + (stderr.isTruncated ? ' and more' : '');
    if (exitCode === 0) {
      // Only tar's messages tell of a file that changed, or of a socket that it left out.
      if (operation === 'copyOut' && stderr.text) onWarning(`${operation}: ${this.#describe(path)}: ${said}`);
      return;
    }
    throw new TroupeError(
      NO_FILE.test(stderr.text) ? 'NOT_FOUND' : 'BAD_REQUEST',
      `${operation}: ${this.#describe(path)}: exit code ${exitCode}: ${said}`,
      { details: { path, exitCode } },
    );
  }

  #tooLarge(path: string, allowed: string): TroupeError {
    return new TroupeError('TOO_LARGE', `${this.#describe(path)} has more than ${allowed}`);
  }

  #describe(path: string): string {
    return `${JSON.stringify(path)} in pod ${this.#pod}`;
  }
}
