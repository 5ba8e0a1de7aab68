// The identity of a request's user, and Kubernetes' well-known users and groups.

/** Kubernetes' `authentication.k8s.io/v1` UserInfo. */
export interface UserInfo {
  readonly username: string;
  readonly uid?: string;
  readonly groups: readonly string[];
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

/** Members of this group bypass authorization. */
export const ADMINISTRATORS = 'system:masters';
export const AUTHENTICATED = 'system:authenticated';
export const UNAUTHENTICATED = 'system:unauthenticated';
export const ANONYMOUS = 'system:anonymous';
/** Followed by its ID, the group of an issued credential. */
export const CREDENTIAL_GROUP = 'troupe:credential:';

/** The user of a request that has unrestricted NATS credentials and does not impersonate another user. */
export const ADMINISTRATOR: UserInfo = { username: 'admin', groups: [ADMINISTRATORS, AUTHENTICATED] };

export function isAdministrator({ groups }: UserInfo): boolean {
  return groups.includes(ADMINISTRATORS);
}

export function serviceAccountUser(namespace: string, name: string): UserInfo {
  return {
    username: `system:serviceaccount:${namespace}:${name}`,
    groups: ['system:serviceaccounts', `system:serviceaccounts:${namespace}`, AUTHENTICATED],
  };
}

/** The ServiceAccount that a username refers to, if any. */
export function serviceAccountOf(username: string): { namespace: string; name: string } | undefined {
  const [, namespace, name] = /^system:serviceaccount:([a-z0-9-]+):([a-z0-9.-]+)$/.exec(username) ?? [];
  return namespace && name ? { namespace, name } : undefined;
}
