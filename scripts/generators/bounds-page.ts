/**
 * Writes docs/reference/bounds.md: quorums and bounds for 1 to 100 signers, as the manifest
 * computes them. A test compares the page with the meaning of the numbers.
 *
 *   node --import tsx scripts/generators/bounds-page.ts
 */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { type Bounds, boundsOf } from '../../src/lib/protocol/model/manifest.js'

const ONE_THIRD = { a: 1, b: 3 }
const HALF = { a: 1, b: 2 }
const TWO_THIRDS = { a: 2, b: 3 }

/** The cluster sizes for which the page lists the bounds of the tolerance 2/3. */
const TWO_THIRDS_SIZES = [4, 5, 7, 9, 13, 16, 21, 25, 31, 40, 49, 64, 81, 100]

/** The cluster sizes for which the page lists the bounds of the tolerance 1/3. */
const ONE_THIRD_SIZES = [4, 5, 6, 7, 8, 9, 10, 13, 16, 22, 31, 64, 100]

function oneThirdRow(n: number): string {
  const { quorum, crashBound, fastQuorum, inclusion } = boundsOf(n, ONE_THIRD)
  return `| ${[n, quorum, crashBound, fastQuorum, inclusion].join(' | ')} |`
}

function cells({ quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion }: Bounds): string {
  return [quorum, crashBound, asyncByzantineBound, syncByzantineBound, inclusion].join(' | ')
}

/** Returns the Markdown text of docs/reference/bounds.md. */
export function boundsPage(): string {
  const rows = Array.from({ length: 100 }, (_, i) => `| ${i + 1} | ${cells(boundsOf(i + 1, HALF))} |`)
  const twoThirdsRows = TWO_THIRDS_SIZES.map((n) => `| ${n} | ${cells(boundsOf(n, TWO_THIRDS))} |`)
  return `# Quorums and bounds

This page lists the quorum size and the fault bounds for each cluster size. [The protocol](../../spec/protocol.md#parameters-and-quorums) defines each column and gives its formula, and [Guarantees](../guarantees.md) states what holds within the bounds. \`scripts/generators/bounds-page.ts\` generates this page.

With the tolerance t = 1/2, a cluster needs at least 4k + 1 signers to make progress while k of them are down: 5 signers for one crash, 9 for two, and 13 for three. These sizes have a drawback: in an arbitrarily slow network, they tolerate one Byzantine signer fewer (f_a) than a cluster of 4k signers does.

## Bounds with the tolerance 1/2

| Signers (n) | Quorum (q) | May be down (n − q) | Byzantine, in any network (f_a) | Byzantine, with timely messages (f_s) | Inclusion threshold (c) |
|--:|--:|--:|--:|--:|--:|
${rows.join('\n')}

## Bounds with the tolerance 2/3

A higher tolerance needs larger quorums. The cluster then tolerates more Byzantine signers, but fewer signers can be down.

| Signers (n) | Quorum (q) | May be down (n − q) | Byzantine, in any network (f_a) | Byzantine, with timely messages (f_s) | Inclusion threshold (c) |
|--:|--:|--:|--:|--:|--:|
${twoThirdsRows.join('\n')}

## Bounds with the tolerance 1/3

With [this tolerance](../../spec/protocol/one-third.md), f_a and f_s both equal n − q, and the fast path needs more votes than a quorum.

| Signers (n) | Quorum (q) | May be down or Byzantine (n − q) | Fast quorum | Inclusion threshold (c) |
|--:|--:|--:|--:|--:|
${ONE_THIRD_SIZES.map(oneThirdRow).join('\n')}
`
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(new URL('../../docs/reference/bounds.md', import.meta.url), boundsPage())
