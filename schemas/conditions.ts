// Reads the `status.conditions` of any kind.

/** The first condition of this type, and with this status if one is given. */
export function findCondition<Condition extends { readonly type?: string; readonly status?: string }>(
  conditions: readonly Condition[] | undefined,
  type: string,
  status?: 'True' | 'False' | 'Unknown',
): Condition | undefined {
  return conditions?.find((one) => one.type === type && (status === undefined || one.status === status));
}

export function isConditionTrue(
  conditions: readonly { readonly type?: string; readonly status?: string }[] | undefined,
  type: string,
): boolean {
  return findCondition(conditions, type, 'True') !== undefined;
}
