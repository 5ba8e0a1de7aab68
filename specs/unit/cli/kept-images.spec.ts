// Seeded properties of what a host decides about imported images: the check of a layer, and the room for an import.
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { bytesOf, type KeptImage, releasesToDrop } from '../../../daemon/images/catalog.ts';
import { verified } from '../../../daemon/images/verify.ts';
import { digestOf } from '../../../lab/registry/image.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const MIB = 2 ** 20;
const range = (length: number) => Array.from({ length }, (_, at) => at);

test('a layer passes unchanged however it is split, and fails if it or its description changes', async () => {
  for (const seed of range(60)) {
    const random = seededRandom(seed);
    const tar = Buffer.from(random.token(random.below(2) ? 1 + random.below(6) : 1 + random.below(3_000)));
    const layer = seed % 2 ? gzipSync(tar) : tar;
    const check = (bytes: Buffer, digest: string, diffId: string) => {
      const parts: Buffer[] = [];
      for (let at = 0; at < bytes.length; at += parts.at(-1)!.length)
        parts.push(bytes.subarray(at, at + 1 + random.below(at < 4 ? 3 : 500)));
      return buffer(verified({ digest, size: bytes.length, diffId }, Readable.from(parts), true));
    };
    expect((await check(layer, digestOf(layer), digestOf(tar))).equals(layer)).toBe(true);
    const cut = layer.subarray(0, random.below(layer.length));
    await expect(check(cut, digestOf(layer), digestOf(tar))).rejects.toThrow('another digest');
    await expect(check(cut, digestOf(cut), digestOf(tar))).rejects.toThrow('differ');
    await expect(check(layer, digestOf(layer), digestOf(Buffer.from('other')))).rejects.toThrow('differ');
  }
});

test('an import drops only the oldest unnamed releases that it must, or is refused', () => {
  const outcomes = new Set<string>();
  for (const seed of range(300)) {
    const random = seededRandom(seed);
    const copy = (id: string) => ({ [id]: { id, size: MIB, chunks: 2 } });
    const imageOf = (order: number) => {
      const repository = `localhost:5000/app${random.below(3)}`;
      const copies = { ...copy(repository), ...copy(`own${order}`) };
      return {
        id: `${order}`,
        order,
        at: 0,
        name: `${repository}:v${order}`,
        repository,
        architectures: [],
        copies,
      };
    };
    const images = range(random.below(12)).map(imageOf);
    const next = imageOf(99);
    const named = images.filter(() => random.below(3) === 0).map(({ name }) => name);
    const limit = (2 + random.below(12)) * MIB;
    const old = images.filter(
      (image) =>
        !named.includes(image.name) &&
        [...images, next].some(
          ({ repository, order }) => repository === image.repository && order > image.order,
        ),
    );
    const fitsWithout = (dropped: KeptImage[]) =>
      bytesOf([...images.filter((image) => !dropped.includes(image)), next]) <= limit;
    const count = range(old.length + 1).find((length) => fitsWithout(old.slice(0, length)));
    const claim = { id: 'new', names: [next.name], copies: next.copies };
    const drop = () =>
      releasesToDrop({ images, claims: [], isWhole: () => true } as never, claim, limit, (name) =>
        named.includes(name) ? 0 : Infinity,
      );
    if (count === undefined) expect(drop).toThrow(`no room for ${next.name}`);
    else expect(drop()).toEqual(old.slice(0, count));
    outcomes.add(count === undefined ? 'refused' : count > 0 ? 'dropped' : 'fits');
  }
  expect(outcomes.size).toBe(3);
});
