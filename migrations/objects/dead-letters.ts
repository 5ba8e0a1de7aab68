// The dead letters of 0.5.0 name neither the release nor whether the client got the error.

/** True if the client may have got the error of this letter, and may have sent its event again. */
export function mayBeAnswered(
  spec: { readonly origin?: string; readonly code?: string; readonly release?: string } | undefined,
): boolean {
  return spec?.origin === 'client' && spec.code === 'STEP_FAILED' && spec.release === undefined;
}
