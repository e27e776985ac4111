/**
 * Lets every attack strategy act on the messages of a ballot that runs along a tree
 * (protocol/recovery.md, *Large clusters*). The strategy sees the plain messages that FORWARDED and
 * SUMS enclose, and what it makes of them is enclosed again.
 */
import type { Effect } from '../core/events-and-effects.js'
import { responseOf, sumOf } from '../core/recovery/add-up-responses.js'
import { forwardedDigest, type Message, type MessageOf } from '../model/message.js'
import type { ResponseSum } from '../model/response-sums.js'
import type { Attack, AttackContext } from './byzantine-signer.js'

type Send = Extract<Effect, { type: 'send' }>
/** Encloses a plain message again, after the attack may have changed it. */
type Enclose = (message: Message) => Message

/**
 * Marks a plain message's effect. An attack that rewrites the message copies the mark with the rest
 * of the effect.
 */
const ENCLOSE = Symbol('enclose')
type Opened = Send & { [ENCLOSE]?: Enclose }

/** Returns the attack that applies `attack` to the enclosed messages too. */
export function insideTree(tools: AttackContext, attack: Attack): Attack {
  return (event, effects) => {
    const seen =
      event.type === 'message' && event.message.type === 'forwarded'
        ? { ...event, from: event.message.coordinator, message: event.message.message }
        : event
    const opened = effects.flatMap((effect): Effect[] => (effect.type === 'send' ? open(tools, effect) : [effect]))
    return attack(seen, opened).map((effect) => (effect.type === 'send' ? close(effect) : effect))
  }
}

function open(tools: AttackContext, effect: Send): Opened[] {
  const { message } = effect
  if (message.type === 'forwarded')
    return [{ ...effect, message: message.message, [ENCLOSE]: (plain) => forwardAgain(tools, message, plain) }]
  if (message.type !== 'sums' || message.sums.length === 0) return [effect]
  return message.sums.map((sum) => ({
    ...effect,
    message: responseOf(tools.manifest, message.batchId, sum),
    [ENCLOSE]: (plain) => sumAgain(message, sum, plain),
  }))
}

function close({ [ENCLOSE]: enclose, ...effect }: Opened): Send {
  return enclose ? { ...effect, message: enclose(effect.message) } : effect
}

/** Only the coordinator can sign a changed message. Any other signer keeps the old signature. */
function forwardAgain(tools: AttackContext, original: MessageOf<'forwarded'>, message: Message): Message {
  if (message.type !== 'prepare' && message.type !== 'order' && message.type !== 'certificate') return message
  const { crypto, manifest, linkSecretKey, self } = tools
  const changed = { ...original, message }
  if (original.coordinator !== self) return changed
  return { ...changed, signature: crypto.ed25519.sign(linkSecretKey, forwardedDigest(manifest, changed)) }
}

function sumAgain(original: MessageOf<'sums'>, { signers }: ResponseSum, message: Message): Message {
  const isResponse =
    message.type === 'timeout' || message.type === 'promise' || message.type === 'endorse' || message.type === 'accept'
  const sum = isResponse ? sumOf(message, signers) : undefined
  return { ...original, sums: sum ? [sum] : [] }
}
