/**
 * The explorer’s pages with hostile text in all untrusted data: names, keys, payloads, receipts,
 * states and proofs.
 */
import { h } from 'preact'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { svgDocument, text } from '../../../src/lib/inspect/drawing/svg-primitives.js'
import { mergeFaultReports } from '../../../src/lib/inspect/faults/merge-fault-reports.js'
import { Diagram } from '../../../src/lib/inspect/style/components.js'
import { renderDocument } from '../../../src/lib/inspect/style/render-document.js'
import { FENCE_KEYS } from '../../../src/lib/protocol/model/dependency-keys.js'
import { overviewPage } from '../../../src/lib/tools/explorer/overview-page.js'
import { errorPage } from '../../../src/lib/tools/explorer/page-layout.js'
import { signerPage } from '../../../src/lib/tools/explorer/signer-page.js'
import { keyPage, listPage } from '../../../src/lib/tools/explorer/transaction-list-pages.js'
import { transactionPage } from '../../../src/lib/tools/explorer/transaction-page.js'
import { HARMFUL, HOSTILE } from '../../inspect/hostile.js'
import { longTest } from '../../long-run.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { complaints } from '../../package/complaints.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { ID, sampleOverview, sampleSigner, sampleTransaction } from './sample-cluster.js'

function transactions(evil: string) {
  const receipt = { ok: true as const, result: { [evil]: { [evil]: evil } } }
  const one = {
    ...sampleTransaction(),
    position: { [evil]: 3 },
    client: evil,
    json: { op: evil, [evil]: evil },
    receipt,
  }
  return [
    one,
    { ...one, receipt: { ok: false as const, reason: evil } },
    { ...one, status: 'rejected' as const, reason: evil },
  ]
}

function overview(evil: string) {
  const sample = sampleOverview(5, { down: [1], proved: [1], cutOff: [2] }, evil)
  return { ...sample, status: { ...sample.status, orders: [[0], [1]] }, latest: transactions(evil) }
}

function pages(evil: string): string[] {
  const explained = transactions(evil).map((data) => ({
    data,
    why: { sentence: evil, details: [evil] },
    content: { deps: [evil], payload: evil, payloadBytes: 9 },
  }))
  const batches = [{ batchId: ID, pictures: evil }]
  const page = { transactions: transactions(evil), next: evil }
  return [
    overviewPage(overview(evil), []),
    signerPage(overview(evil), sampleSigner(overview(evil), 1, evil)),
    ...explained.map((one) => transactionPage('default', { transactions: [one], batches })),
    transactionPage('default', { transactions: explained, batches }),
    keyPage('default', evil, { ...page, value: { [evil]: evil } }),
    listPage('default', page, { before: evil, sender: evil, prefix: evil }),
    errorPage('default', evil),
  ]
}

const page = (...body: Parameters<typeof renderDocument>[1][]) =>
  renderDocument({ title: 'test', policy: "style-src 'unsafe-inline'" }, body)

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

test('an object that imitates an element does not become one', () => {
  const forged = JSON.parse('{"type":"script","props":{"children":"hurt()"},"constructor":null}')
  const sample = sampleOverview(5)
  const one = { ...sampleTransaction(), position: { key: forged }, json: forged }
  const list = keyPage('default', 'key', { transactions: [one], next: null, value: forged })
  for (const html of [list, overviewPage({ ...sample, latest: [one] }, [])]) assert.not.match(html, /<script>hurt/)
})

test('proofs can be downloaded where they are shown', () => {
  const [first = '', signer = ''] = pages('double vote.json')
  for (const html of [first, signer]) assert.ok(html.includes('href="/evidence/double%20vote.json"'))
})

test('a reconfiguration has the time of its own batch, and not that of the transaction before it', () => {
  const earlierMs = Date.UTC(2026, 0, 1, 9)
  const listed = (keys: readonly string[]) => {
    const one = { ...sampleTransaction(), timeMs: earlierMs, position: Object.fromEntries(keys.map((key) => [key, 1])) }
    return overviewPage({ ...sampleOverview(5), latest: [one] }, [])
  }
  assert.match(listed(FENCE_KEYS), '2026-01-02 12:00:00 UTC')
  assert.match(listed(['acct:alice']), '2026-01-01 09:00:00 UTC')
})

test('the explorer names itself as the observer of a signer that does not respond', () => {
  const faults = mergeFaultReports([], [], { maxByzantine: 1, silent: ['signer 1'] })
  const html = overviewPage({ ...sampleOverview(5, { down: [1] }), faults }, [])
  assert.match(html, />the explorer</)
  assert.not.match(html, 'this command')
})

test('long latencies are given in seconds', () => {
  const html = overviewPage(sampleOverview(5), [{ at: 0, perSecond: 2620, p50Ms: 999.7, p99Ms: 2620, fastPercent: 1 }])
  assert.match(html, /1 <small>s · p99 2\.62 s</)
  assert.equal(html.match(/>[\d.]+K\b/g)?.includes('>2.62K'), true, 'throughput keeps its short form')
})

test('if no node responds, the page makes no claim about transactions and faults', () => {
  const { faults: told, ...more } = overview('plain')
  const silent = overviewPage({ ...more, faults: { ...told, evidence: [], asked: [] } }, [])
  assert.match(silent, /No node is responding/)
  assert.not.match(silent, /Proved: nothing|Suspected: nobody/)
})

test('the card of faults has ticks only if every signer was examined', () => {
  const asked = ['signer 0', 'signer 1', 'signer 2']
  const ticksWith = (unexamined: number[]) => {
    const coverage = { batches: 9, unexamined }
    const faults = { ...mergeFaultReports([], [], { maxByzantine: 1, silent: [] }), asked, coverage }
    const badges = overviewPage({ ...sampleOverview(3), faults }, []).match(/<span class="badge good">.*?<\/span>/gs)
    return badges?.filter((badge) => /Proved|Suspected/.test(badge)).length
  }
  assert.equal([ticksWith([]), ticksWith([2])], [2, 0])
})

longTest('a diagram of many signers stays legible', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  const body = [text(20, 40, 'signer-126', { size: 10 })]
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    for (const width of [1390, 1590, 2400]) {
      const tree = svgDocument({ title: 'tree', description: 'of 127 signers', width, height: 80, body })
      await opened.setContent(page(h(Diagram, { svg: tree })))
      assert.equal(await crowding(opened), [], `${width} pixels wide`)
    }
  })
})

longTest('on a laptop every column of the latest transactions is visible, however long their keys are', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    await opened.setViewportSize({ width: 1280, height: 800 })
    for (const long of ['many words '.repeat(8), 'oneword'.repeat(20)]) {
      await opened.setContent(overviewPage(overview(long), []).replace(/<script.*?<\/script>/s, ''))
      const beyond =
        "(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector('#transactions .wide'))"
      assert.is(await opened.evaluate(beyond), 0)
    }
  })
})

longTest('a number follows its name, also if the name is written from right to left', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  const name = 'חשבון-חיסכון'
  const body = [text(20, 40, `${name} 73`, { size: 12 })]
  const one = svgDocument({ title: 'name', description: '', width: 400, height: 80, body })
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    await opened.setContent(page(h('p', null, `at ${name} 73, left 4`), h(Diagram, { svg: one })))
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

longTest('the pages of a troubled cluster are accessible, and legible with 31 signers', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const opened = await browser.newPage()
    for (const html of [overviewPage(sampleOverview(31, { down: [3], cutOff: [9, 10] }), []), ...pages('plain')]) {
      await opened.setContent(html.replace(/<script.*?<\/script>/s, ''))
      assert.equal([...(await complaints(opened)), ...(await crowding(opened))], [], await opened.title())
    }
  })
})

longTest('no text is clipped or covered, however long it is', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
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
