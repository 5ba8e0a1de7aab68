// Dispatches a request for objects to its handler, by method and path.
import type { Answer } from '../answers.ts';
import { isWatch } from '../attributes.ts';
import type { Asked } from '../request.ts';
import { deleteCollection, deleteObject } from './delete.ts';
import { answerPart } from './parts.ts';
import { patchObject } from './patch.ts';
import { getObject, listObjects } from './read.ts';
import { hasDeleteCollection, methodNotAllowed, targetOf, type Words } from './target.ts';
import { type WatchWorld, watchObjects } from './watch.ts';
import { createObject, replaceObject } from './write.ts';

export async function answerObjects(world: WatchWorld, asked: Asked, words: Words): Promise<Answer> {
  const { limits } = world;
  const { client, method, query } = asked;
  const target = await targetOf(words, client.kinds);
  if (target.part !== '') return answerPart(client, asked, target);
  if (target.id.name !== '') {
    if (method === 'GET') return getObject(client, asked, target);
    if (method === 'PUT') return replaceObject(client, asked, target);
    if (method === 'PATCH') return patchObject(client, asked, target);
    if (method === 'DELETE') return deleteObject(client, asked, target);
  } else {
    if (method === 'GET')
      return isWatch(query) ? watchObjects(world, asked, target) : listObjects(client, asked, target);
    // A namespaced collection is read-only across all namespaces.
    if (target.kind.namespaced && target.id.namespace === '') throw methodNotAllowed();
    if (method === 'POST') return createObject(client, asked, target);
    if (method === 'DELETE' && hasDeleteCollection(target.kind))
      return deleteCollection(client, asked, target, limits);
  }
  throw methodNotAllowed();
}
