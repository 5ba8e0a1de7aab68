// The type of a table column of `get`, and the Name and Age columns that most kinds have.
import type { KubeObject } from '../object.ts';
import { ageOf } from './age.ts';

export interface Column<Own = KubeObject<unknown, unknown>> {
  readonly header: string;
  /** Shown with `-o wide` only. */
  readonly wide?: true;
  cell(object: Own, nowMs: number, isWide?: boolean): string;
}

export const name: Column = { header: 'Name', cell: (object: KubeObject) => object.metadata.name };
export const age: Column = {
  header: 'Age',
  cell: (object: KubeObject, nowMs) => ageOf(object.metadata.creationTimestamp, nowMs),
};
