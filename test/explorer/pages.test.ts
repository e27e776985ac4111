/**
 * The explorer’s pages with hostile text in all untrusted data: names, keys, payloads, receipts,
 * states and proofs.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsOf } from '../../src/lib/core/model/manifest.js'
import type { Overview } from '../../src/lib/explorer/cluster-data-source.js'
import { overviewPage } from '../../src/lib/explorer/overview-page.js'
import { errorPage } from '../../src/lib/explorer/page-layout.js'
import { signerPage } from '../../src/lib/explorer/signer-page.js'
import { keyPage, transactionPage } from '../../src/lib/explorer/transaction-pages.js'
import { page, paragraph, wide } from '../../src/lib/inspect/html-builders.js'
import type { FaultsData } from '../../src/lib/inspect/merge-fault-reports.js'
import { svgDocument, text } from '../../src/lib/inspect/svg-primitives.js'
import type { TransactionResult } from '../../src/lib/node/api/response-builders.js'
import { HARMFUL, HOSTILE } from '../inspect/hostile.js'
import { chromiumPath, withChromium } from '../library/chromium.js'
import { crowding } from '../library/crowding.js'
import { longTest } from '../long-run.js'
import { skipped } from '../skip.js'

const ID = 'ab'.repeat(32)

function faults(evil: string): FaultsData {
  const since = '2026-01-02T03:04:05.678Z'
  return {
    evidence: [{ kind: 'double-vote', signers: [1], batchIds: [ID], reason: evil, since, heldBy: [evil], file: evil }],
    suspicion: [],
    asked: [evil],
    silent: [evil],
    advice: evil,
  }
}

function transactions(evil: string): TransactionResult[] {
  const one: TransactionResult = {
    ...{ txId: ID, batchId: ID, position: { [evil]: 3 }, index: 0, status: 'executed', path: 'fast', ballot: 0 },
    ...{ score: 1, votes: 4, latencyMs: 5, phases: {}, receipt: { ok: true, result: { [evil]: evil } } },
  }
  return [one, { ...one, receipt: { ok: false, reason: evil } }, { ...one, status: 'rejected', reason: evil }]
}

function overview(evil: string): Overview {
  const digests = { orderDigest: ID, epochOrderDigest: ID, executedDigest: ID, machineDigest: ID }
  const signer = {
    ...{ index: 0, name: evil, publicKey: ID, url: evil, pid: 1, epoch: 0, seat: 0, evictedIn: null, returning: null },
    ...{ state: 'ready' as const, lie: evil, knowsToken: true, executed: 3, machine: null },
    ...{ unreachable: null, linkProblems: [], version: evil, capabilities: [], limits: null },
    ...{ clockSkewMs: 0, knowsClusterTime: true },
    ...digests,
  }
  return {
    status: {
      ...{ cluster: 'default', id: ID, epoch: 0, n: 4, deltaMs: 50, ready: false, unstarted: 0, ended: [], peers: [] },
      halted: false,
      ...boundsOf(4, { a: 1, b: 2 }),
      signers: [signer, { ...signer, index: 1, state: 'down' }],
      orders: [[0], [1]],
      limitWarnings: [],
      retentionSeconds: null,
      timeBoundMs: null,
      order: 'default',
      machine: { name: evil, compared: [], majority: [], differing: [] },
      network: { partition: [[0], [1]], links: [] },
    },
    faults: faults(evil),
    reports: [],
    latest: transactions(evil),
  }
}

function pages(evil: string): string[] {
  const [data] = transactions(evil)
  const latencyMs = { vote: { p50: 1, p95: 2, p99: 3 }, commit: null, execute: null }
  return [
    overviewPage(overview(evil), []),
    transactionPage('default', {
      transactions: data
        ? [
            {
              data,
              why: { sentence: evil, details: [evil] },
              content: { deps: [evil], payload: evil, payloadBytes: 9 },
            },
          ]
        : [],
      batches: [{ batchId: ID, pictures: evil }],
    }),
    keyPage('default', evil, transactions(evil), { value: { [evil]: evil }, isFirst: true, isLast: false }),
    signerPage('default', {
      ...{ index: 1, name: evil, region: evil, publicKey: ID, linkKey: ID, state: evil, executed: 3, latencyMs },
      votes: { given: 3, missed: 1 },
      seen: [{ by: evil, decisions: 3, counted: 2, missingInARow: 1 }],
      faults: faults(evil),
    }),
    errorPage('default', evil),
  ]
}

/** The structure of a page: all its tags with their attribute names. */
const made = (html: string) =>
  [...html.matchAll(/<(\/?[a-z!][^\s/>]*)((?:\s+[\w-]+(?:="[^"<]*")?)*)\s*\/?>/gi)].map(
    ([, name, attributes = '']) => `${name} ${attributes.replace(/="[^"]*"/g, '')}`,
  )

test('hostile text does not change the elements of any page, and neither hides nor controls anything', () => {
  const plain = pages('plain').map(made)
  assert.ok(plain.every((elements) => elements.length > 20))
  for (const evil of HOSTILE)
    for (const [i, html] of pages(evil).entries()) {
      assert.equal(made(html), plain[i], evil)
      assert.not.match(html, HARMFUL)
    }
})

test('proofs can be downloaded where they are shown', () => {
  const [first = '', , , signer = ''] = pages('double vote.json')
  for (const html of [first, signer]) assert.ok(html.includes('href="/evidence/double%20vote.json"'))
})

test('if no node responds, the page makes no claim about transactions and faults', () => {
  const { faults: told, ...more } = overview('plain')
  const silent = overviewPage({ ...more, faults: { ...told, evidence: [], asked: [] } }, [])
  assert.match(silent, /No node is responding/)
  assert.not.match(silent, /Proved: nothing|Suspected: nobody/)
})

longTest('a diagram of many signers stays legible', async () => {
  if (chromiumPath === undefined) return skipped(1, 'no chromium on this machine (apt-get install chromium)')
  const body = [text(20, 40, 'signer-126', { size: 10 })]
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    for (const width of [1390, 1590, 2400]) {
      const tree = svgDocument({ title: 'tree', description: 'of 127 signers', width, height: 80, body })
      await opened.setContent(page({ title: 'tree', policy: "style-src 'unsafe-inline'" }, wide(tree)))
      assert.equal(await crowding(opened), [], `${width} pixels wide`)
    }
  })
})

longTest('on a laptop every column of the latest transactions is visible, however long their keys are', async () => {
  if (chromiumPath === undefined) return skipped(1, 'no chromium on this machine (apt-get install chromium)')
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    await opened.setViewportSize({ width: 1280, height: 800 })
    for (const long of ['many words '.repeat(8), 'oneword'.repeat(20)]) {
      await opened.setContent(overviewPage(overview(long), []).replace(/<script.*?<\/script>/s, ''))
      const beyond =
        "(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector('#latest .wide'))"
      assert.is(await opened.evaluate(beyond), 0)
    }
  })
})

longTest('a number follows its name, also if the name is written from right to left', async () => {
  if (chromiumPath === undefined) return skipped(1, 'no chromium on this machine (apt-get install chromium)')
  const name = 'חשבון-חיסכון'
  const body = [text(20, 40, `${name} 73`, { size: 12 })]
  const one = svgDocument({ title: 'name', description: '', width: 400, height: 80, body })
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    await opened.setContent(
      page({ title: 'names', policy: "style-src 'unsafe-inline'" }, paragraph(`at ${name} 73, left 4`) + wide(one)),
    )
    for (const place of ['p', 'svg text'])
      assert.ok(
        await opened.evaluate(`(() => {
        const { firstChild } = document.querySelector('${place}')
        const leftOf = (part) => {
          const range = document.createRange()
          range.setStart(firstChild, firstChild.data.indexOf(part))
          range.setEnd(firstChild, firstChild.data.indexOf(part) + part.length)
          return range.getBoundingClientRect().left
        }
        return leftOf('73') > leftOf('${name}')
      })()`),
        place,
      )
  })
})

longTest('no text is clipped or covered, however long it is', async () => {
  if (chromiumPath === undefined) return skipped(1, 'no chromium on this machine (apt-get install chromium)')
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    for (const long of ['many words '.repeat(30), 'oneword'.repeat(40)])
      for (const html of pages(long)) {
        // Show the forms, as on the authorized page.
        await opened.setContent(html.replace('<html', '<html data-able=""').replace(/<script.*?<\/script>/s, ''))
        assert.equal(await crowding(opened), [], await opened.title())
      }
  })
})

test.run()
