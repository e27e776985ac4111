// time limit: 600 s
/**
 * The first screen of a page answers a new user's questions, on a phone and on a laptop, without
 * scrolling and without scripts.
 */
import type { Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { overviewPage } from '../../../src/lib/tools/explorer/overview-page.js'
import { transactionPage } from '../../../src/lib/tools/explorer/transaction-page.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { sampleOverview, sampleTransaction, type Trouble } from './sample-cluster.js'

/** What a phone and a laptop leave to the page, beside the browser's own bars. */
const SCREENS = [
  { width: 390, height: 660 },
  { width: 1280, height: 660 },
]

/** Runs in the page, and returns the text that lies wholly within the window. */
const VISIBLE_TEXT = `(() => {
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  const range = document.createRange()
  let seen = ''
  while (texts.nextNode()) {
    range.selectNodeContents(texts.currentNode)
    const { width, right, bottom } = range.getBoundingClientRect()
    const isShown = width > 0 && texts.currentNode.parentElement.checkVisibility()
    if (isShown && right <= innerWidth && bottom <= innerHeight) seen += texts.currentNode.data
  }
  return seen
})()`

async function assertShows(page: Page, html: string, ...answers: string[]): Promise<void> {
  await page.setContent(html.replace(/<script.*?<\/script>/s, ''))
  for (const screen of SCREENS) {
    await page.setViewportSize(screen)
    const seen = String(await page.evaluate(VISIBLE_TEXT))
    for (const answer of answers) assert.ok(seen.includes(answer), `${screen.width}: “${answer}” is not in: ${seen}`)
  }
}

const overview = (n: number, trouble: Trouble = {}) => overviewPage(sampleOverview(n, trouble), [])

const QUESTIONS: Record<string, (page: Page) => Promise<void>> = {
  'Is the cluster healthy?': async (page) => {
    await assertShows(page, overview(5), 'MuSig Paxos', 'Healthy', 'can lose 1 more signer')
    await assertShows(page, overview(5, { down: [3] }), 'Degraded', 'stops if one more signer fails')
    await assertShows(page, overview(5, { down: [2, 3] }), 'No quorum', 'Executes nothing')
  },
  'Which signer is faulty?': async (page) => {
    await assertShows(page, overview(5, { proved: [4] }), 'signer 4 is provably faulty')
    const many = overview(31, { down: [30], cutOff: [20, 21, 22], proved: [17] })
    await assertShows(page, many, 'signer 17 is provably faulty', 'signer 30 is down', 'signers 20–22 are partitioned')
  },
  'Who sent this transaction, when, and did it succeed?': async (page) => {
    for (const [data, ...outcome] of [
      [sampleTransaction(), 'Succeeded'],
      [{ ...sampleTransaction(), receipt: { ok: false, reason: 'too little money' } }, 'Failed', 'too little money'],
    ] as const) {
      const transactions = [{ data, why: { sentence: 'It was executed.', details: [] }, content: undefined }]
      const html = transactionPage('default', { transactions, batches: [] })
      await assertShows(page, html, '5e5e5e5e', '2026-01-02 12:00:00 UTC', 'transfer', ...outcome)
    }
  },
}

test(`the first screen answers: ${Object.keys(QUESTIONS).join(' ')}`, async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const page = await browser.newPage()
    for (const ask of Object.values(QUESTIONS)) await ask(page)
  })
})

test.run()
