/**
 * Fields that appear both in a signer's configuration and in a cluster's record. They have their
 * own file so that commands can read a cluster's record without loading the signer's code.
 */
import { type Decoded, object, text } from '../../base/codec.js'

/** The name of a Byzantine signer's attack strategy, and the seed for its random choices. */
export const attackFields = { strategy: text(64, 1), seed: text(128, 1) }
export const attackCodec = object(attackFields)
export type AttackConfig = Decoded<typeof attackCodec>
