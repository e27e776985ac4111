/** The schema of an error response (reference/errors.md). */
import { ERROR_DETAILS } from '../../../src/lib/base/errors.js'
import { HTTP_STATUS } from '../../../src/lib/protocol/contract/api-constants.js'
import { boolean, count, id, list, oneOf, optional, text, untypedComponent } from './schema.js'

const error = untypedComponent('ApiError', 'What failed.', {
  code: [oneOf(...Object.keys(HTTP_STATUS)), 'The [error code](docs/reference/errors.md#error-codes).'],
  detail: optional(
    text,
    `What has happened, where a program needs to know more than the code: ${ERROR_DETAILS.map((one) => `\`${one}\``).join(', ')}. Later releases may add values.`,
  ),
  message: [
    text,
    'One line for people. Its wording can change. A caller with the role `user` does not get the cause of a halt, of a divergence or of a failure of the node.',
  ],
  definite: [
    boolean,
    'If false, the request may have taken effect. Look the transaction up, or submit exactly the same one again. If true, it is only this node’s word about this request.',
  ],
  txId: optional(id, 'The submitted transaction that the error is about.'),
  afterMs: optional(
    count,
    'With `BUSY`, or a query that has timed out behind other work: how long to wait before the next attempt.',
  ),
  keys: optional(list(text), 'With the status 403: the keys or the path that the user may not read.'),
  rejection: optional(
    oneOf('expiry', 'pruned', 'invalid'),
    'With `REJECTED`: the [kind of the rejection](docs/reference/errors.md#rejections).',
  ),
  reason: optional(oneOf('pruned', 'diverged'), 'With the status 410: why the subscription cannot resume.'),
})

/** The body of every error response. */
export const errorResponse = untypedComponent('ErrorResponse', 'An error.', { error: [error, 'What failed.'] })
