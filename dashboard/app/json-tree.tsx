// A JSON value as a tree. It renders only the open branches, and a part of each, so a large state stays quick.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { counted } from '../../schemas/custom/failure-text.ts';

const FIELDS_PER_PAGE = 30;
/** A branch starts open if it has at most this many members, and is at the top. */
const MAX_OPEN_FIELDS = 8;
const PREVIEW_LENGTH = 80;

export function JsonTree({
  value,
  isNested,
}: {
  readonly value: object;
  readonly isNested?: boolean;
}): VNode {
  const [limit, setLimit] = useState(FIELDS_PER_PAGE);
  const fields = Object.entries(value);
  return (
    <ul class="json">
      {fields.slice(0, limit).map(([name, inner]) => (
        <li key={name}>
          {typeof inner === 'object' && inner !== null && Object.keys(inner).length > 0 ? (
            <Branch name={name} value={inner} isNested={isNested} />
          ) : (
            <>
              <bdi class="muted">{name}: </bdi>
              <bdi data-type={typeof inner}>{JSON.stringify(inner)}</bdi>
            </>
          )}
        </li>
      ))}
      {fields.length > limit && (
        <li>
          <button type="button" class="more" onClick={() => setLimit(limit * 4)}>
            {(fields.length - limit).toLocaleString('en')} more
          </button>
        </li>
      )}
    </ul>
  );
}

function Branch({
  name,
  value,
  isNested,
}: {
  readonly name: string;
  readonly value: object;
  readonly isNested?: boolean;
}): VNode {
  const size = Object.keys(value).length;
  const [isOpen, setIsOpen] = useState(!isNested && size <= MAX_OPEN_FIELDS);
  const preview = !isOpen && size <= MAX_OPEN_FIELDS && JSON.stringify(value);
  return (
    <details open={isOpen} onToggle={({ currentTarget }) => setIsOpen(currentTarget.open)}>
      <summary>
        <bdi class="muted">{name}: </bdi>
        {preview && preview.length <= PREVIEW_LENGTH
          ? preview
          : counted(size, Array.isArray(value) ? 'item' : 'field')}
      </summary>
      {isOpen && <JsonTree value={value} isNested />}
    </details>
  );
}
