/** The schemas of what one node reports about the other signers, and of faults in its links. */
import type { ParticipationResponse, Percentiles, SignerSetResponse } from '../../../src/lib/contract/signer-set.js'
import { type LinkFault, LOSS_DENOMINATOR, MAX_DELAY_MS } from '../../../src/lib/contract/signer-set.js'
import {
  boolean,
  component,
  count,
  hex,
  list,
  nullable,
  number,
  object,
  optional,
  text,
  untypedComponent,
} from './schema.js'

const connectedPeer = component<{ linkKey: string; address: string }>('ConnectedPeer', 'A connected peer.', {
  linkKey: [hex(32), 'The peer’s public link key.'],
  address: [text, 'The address from which it has connected.'],
})

/** The response to `GET /api/signer-set`. */
export const signerSet = component<SignerSetResponse>('SignerSet', 'How one signer sees the other nodes.', {
  signers: [
    list(
      object<SignerSetResponse['signers'][number]>({
        publicKey: [hex(48), 'The BLS public key.'],
        address: [nullable(text), 'The address of its links, if it is known.'],
        responds: [boolean, 'Whether it has just responded to a ping.'],
        votes: [boolean, 'False if it is known not to vote.'],
        capabilities: optional(nullable(list(text)), 'Its capabilities. Null if there is no link.'),
      }),
    ),
    'The signers, in the order of the manifest.',
  ],
  outdatedPeers: optional(list(connectedPeer), 'The peers that lack the capability `reconfiguration-v2`.'),
  peersWithoutUpgrades: optional(list(connectedPeer), 'The peers that lack the capability `machine-upgrade`.'),
  peersWithOlderRules: optional(list(connectedPeer), 'The peers that lack the capability `keyed-rules-4`.'),
  version1Problem: optional(
    nullable(text),
    'Null unless the history is too large for a [version 1 reconfiguration](docs/operating/reconfiguration.md).',
  ),
})

const percentiles = nullable(
  component<Percentiles>('Percentiles', 'Percentiles of a latency, in milliseconds.', {
    p50: [number, 'The median.'],
    p95: [number, 'The 95th percentile.'],
    p99: [number, 'The 99th percentile.'],
  }),
)

/** The response to `GET /api/conduct`. */
export const participation = component<ParticipationResponse>(
  'Participation',
  'How the signers take part in decisions, as one node sees it.',
  {
    votes: [
      object({
        given: [count, 'The batches on which it voted.'],
        missed: [count, 'The batches that were executed without its vote.'],
      }),
      'This node’s votes on recent batches.',
    ],
    latencyMs: [
      object({
        vote: [percentiles, 'Until its own vote.'],
        commit: [percentiles, 'Until the decision.'],
        execute: [percentiles, 'Until the execution.'],
      }),
      'The time from the arrival of a batch at this node. A field is null without recent timings.',
    ],
    decisions: [count, 'How many of the latest certificates were counted, at most 32.'],
    contested: optional(count, 'How many of these batches did not get identical votes from a quorum.'),
    signers: [
      list(
        object<ParticipationResponse['signers'][number]>({
          signer: [count, 'The signer.'],
          counted: [count, 'The number of certificates that include it.'],
          missingInARow: [count, 'The number of consecutive latest certificates that do not.'],
        }),
      ),
      'A certificate needs only a quorum, so an honest signer may be missing from some.',
    ],
  },
)

/** The injected faults of one link. */
export const linkFault = component<LinkFault>('LinkFault', 'The injected faults of the link to one signer.', {
  signer: [count, 'The signer at the other end.'],
  cut: [boolean, 'Whether nothing is sent or received.'],
  delayMs: [{ ...count, maximum: MAX_DELAY_MS }, 'The delay of each outgoing message.'],
  lossPerMille: [{ ...count, maximum: LOSS_DENOMINATOR }, 'How many of 1,000 outgoing messages are lost.'],
})

/** The request and the response of `POST /api/faults`. */
export const linkFaults = untypedComponent('LinkFaults', 'All injected faults of a signer.', {
  faults: [list(linkFault), 'The faults. An empty list removes them all.'],
})
