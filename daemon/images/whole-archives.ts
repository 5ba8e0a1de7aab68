// Reads the whole archives that 0.11 keeps in the stream of images. They stay as they are, so that its hosts can still
// deliver them, until each of their images is removed or imported again.
import { posix } from 'node:path';
import { json } from 'node:stream/consumers';
import { CONTAINERD_NAME } from '../../client/images/names.ts';
import { entriesOf, jsonFile, type TarFile, tarOf } from '../../client/images/tar.ts';
import type { KeptImage } from './catalog.ts';

export interface WholeArchive extends Pick<KeptImage, 'id' | 'order' | 'at' | 'selector' | 'problem'> {
  /** The architectures of each image in the archive, by its full name. */
  readonly contents: Readonly<Record<string, readonly string[]>>;
  /** Those that have been neither removed nor replaced by a later import. */
  readonly images: readonly string[];
  /** Set when all of its chunks are stored. */
  readonly bytes?: number;
}

interface Index {
  readonly manifests?: readonly { readonly annotations?: Readonly<Record<string, string>> }[];
}

interface DockerItem {
  readonly RepoTags?: readonly string[];
  readonly Layers?: readonly string[];
}

/** Empty while the archive is being written. */
export function imagesInArchive(archive: WholeArchive, chunkBytes: number): KeptImage[] {
  const { id, order, at, selector, contents, images, bytes, problem } = archive;
  if (bytes === undefined && !problem) return [];
  const copies =
    bytes === undefined ? {} : { archive: { id, size: bytes, chunks: Math.ceil(bytes / chunkBytes) } };
  return images.map((name) => ({
    ...{ id, order, at, name, selector, copies: copies as KeptImage['copies'] },
    architectures: contents[name]!,
    problem: problem && `the archive was not kept (${problem})`,
  }));
}

/** The archive with only these names, because a runtime imports all that it finds. The names come last. */
export function withOnly(
  names: readonly string[],
  archive: AsyncIterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  const isWanted = (name = '') => names.includes(name);
  async function* files(): AsyncGenerator<TarFile> {
    const links = new Map<string, string>();
    let items: DockerItem[] | undefined;
    let index: Index | undefined;
    for await (const entry of entriesOf(archive)) {
      const { type, size = 0, linkname } = entry.header;
      const name = posix.normalize(entry.header.name);
      if (linkname) links.set(name, posix.join(type === 'symlink' ? posix.dirname(name) : '', linkname));
      if (type !== 'file') entry.resume();
      else if (name === 'manifest.json') items = (await json(entry)) as DockerItem[];
      else if (name === 'index.json') index = (await json(entry)) as Index;
      else yield { name, size, content: entry };
    }
    const manifests = index?.manifests?.filter(({ annotations }) => isWanted(annotations?.[CONTAINERD_NAME]));
    if (index) yield jsonFile('index.json', { ...index, manifests });
    const own = items?.flatMap(({ RepoTags, Layers, ...rest }) => {
      const tags = RepoTags?.filter(isWanted) ?? [];
      return tags.length > 0
        ? { ...rest, RepoTags: tags, Layers: Layers?.map((one) => links.get(one) ?? one) }
        : [];
    });
    if (own) yield jsonFile('manifest.json', own);
  }
  return tarOf(files());
}
