// Refuses to restore a namespace into a later one of the same name that has other users. The users of each would read
// the objects of the other.
import { nameList } from '../../daemon/store/saved-stream.ts';
import type { RoleBinding } from '../../schemas/access/rbac.ts';
import type { Session } from '../session.ts';
import { find, ignoring, refusal } from '../volumes/objects.ts';
import type { SavedNamespace } from './saved-namespace.ts';

const BINDINGS = 'rolebindings';

/** Errors: `SETUP`. */
export async function checkHasSameUsers(session: Session, backup: SavedNamespace): Promise<void> {
  const { namespace } = session;
  const live = await find(session, 'namespaces', namespace);
  if (!live || live.metadata.uid === backup.objects[0]!.object.metadata.uid) return;
  const subjectsOf = ({ subjects = [] }: RoleBinding) =>
    subjects.map(
      (one) => `${one.kind} ${one.kind === 'ServiceAccount' ? one.namespace || namespace : ''} ${one.name}`,
    );
  const saved = backup.objects.flatMap(({ plural, object }) =>
    plural === BINDINGS ? subjectsOf(object as RoleBinding) : [],
  );
  const client = await session.client();
  // A user who may not read the bindings restores only with the permissions that this namespace gives.
  const { items = [] } = (await client.list(BINDINGS, { namespace }).catch(ignoring('FORBIDDEN'))) ?? {};
  const others = (items as RoleBinding[]).filter((one) =>
    subjectsOf(one).some((subject) => !saved.includes(subject)),
  );
  if (others.length === 0) return;
  throw refusal(
    `namespace "${namespace}" was created again after the backup, and these RoleBindings give it other users: ` +
      `${nameList(others.map(({ metadata }) => metadata.name))}. If it has another owner, delete it first. ` +
      'Otherwise delete those RoleBindings, and create them again after the restore',
  );
}
