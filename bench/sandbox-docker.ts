// The baseline of `versus-dockerode`: a sandbox in the dockerd that DOCKER_HOST names, or in the local one.
import { createRequire } from 'node:module';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { extract } from 'tar-stream';
import { tarOfFiles } from '../lab/registry/tar.ts';

export const IMAGE = 'troupe-bench-sandbox:v1';
export const SANDBOX = {
  idle: ['sh', '-c', 'trap exit TERM; sleep 3600 & wait'],
  work: ['cp', '/tmp/in', '/tmp/out'],
};

/** Runs one whole sandbox, and resolves to its result. */
export type Sandbox = (input: Buffer) => Promise<Buffer>;

/** The calls of dockerode that are used here. The package has no types. */
interface Docker {
  ping(): Promise<unknown>;
  loadImage(archive: Readable): Promise<Readable>;
  createContainer(options: object): Promise<{
    start(): Promise<unknown>;
    putArchive(archive: Buffer, options: object): Promise<unknown>;
    exec(
      options: object,
    ): Promise<{ start(options: object): Promise<Readable>; inspect(): Promise<unknown> }>;
    getArchive(options: object): Promise<Readable>;
    remove(options: object): Promise<unknown>;
  }>;
}

/** Loads the image. Undefined if no dockerd answers. */
export async function openDocker(archive: Buffer): Promise<Sandbox | undefined> {
  const docker: Docker = new (createRequire(import.meta.url)('dockerode'))();
  const skip = ({ message }: Error): void => console.error(`versus-dockerode is skipped: ${message}`);
  if (!(await docker.ping().catch(skip))) return undefined;
  await buffer(await docker.loadImage(Readable.from([archive])));
  return async (input) => {
    const container = await docker.createContainer({ Image: IMAGE, Cmd: SANDBOX.idle });
    try {
      await container.start();
      await container.putArchive(await tarOfFiles([{ name: 'in', body: input }]), { path: '/tmp' });
      const command = await container.exec({ Cmd: SANDBOX.work, AttachStdout: true, AttachStderr: true });
      await buffer(await command.start({}));
      await command.inspect();
      const files: Buffer[] = [];
      for await (const entry of (await container.getArchive({ path: '/tmp/out' })).pipe(extract()))
        files.push(await buffer(entry));
      return Buffer.concat(files);
    } finally {
      await container.remove({ force: true });
    }
  };
}
