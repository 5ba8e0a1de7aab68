// One row of the generated subject reference. `about` describes the message, and `answer` is the body of its reply.
import type * as t from 'io-ts';

export interface MessageRow {
  readonly subject: string;
  readonly from: string;
  readonly about: string;
  readonly body?: t.Any | string;
  readonly answer?: t.Any | string;
}
