// Who answers a request about objects: by its method, and by what its path names.
import { TroupeError } from '../../schemas/errors.ts';
import type { Answer } from '../answers.ts';
import { isWatch } from '../attributes.ts';
import type { Asked } from '../request.ts';
import { deleteCollection, deleteObject } from './delete.ts';
import { answerPart } from './parts.ts';
import { patchObject } from './patch.ts';
import { getObject, listObjects } from './read.ts';
import { targetOf, type Words } from './target.ts';
import { type WatchWorld, watchObjects } from './watch.ts';
import { createObject, replaceObject } from './write.ts';

export async function answerObjects(world: WatchWorld, asked: Asked, words: Words): Promise<Answer> {
  const { limits } = world;
  const { client, method, query } = asked;
  const target = await targetOf(words, client.kinds);
  if (target.part !== '') return answerPart(client, asked, target, limits);
  if (target.id.name !== '') {
    if (method === 'GET') return getObject(client, asked, target);
    if (method === 'PUT') return replaceObject(client, asked, target);
    if (method === 'PATCH') return patchObject(client, asked, target, limits);
    if (method === 'DELETE') return deleteObject(client, asked, target);
  } else {
    if (method === 'GET')
      return isWatch(query) ? watchObjects(world, asked, target) : listObjects(client, asked, target);
    if (method === 'POST') return createObject(client, asked, target);
    if (method === 'DELETE') return deleteCollection(client, asked, target, limits);
  }
  const text = 'the server does not allow this method on the requested resource';
  throw new TroupeError('UNSUPPORTED', text);
}
