/**
 * The interactive page as one file in a real browser: it loads nothing, runs the protocol, and
 * treats untrusted text in a URL or form as text.
 */
// time limit: 600 s
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LESSONS } from '../../../src/lib/simulator/playground/lessons.js'
import { formatFragment } from '../../../src/lib/simulator/playground/shareable-simulation-url.js'
import type { FinalOrder } from '../../../src/lib/simulator/read-final-order.js'
import { DEFAULT_SCENARIO } from '../../../src/lib/simulator/scenario.js'
import type { RunResult } from '../../../src/lib/simulator/simulate.js'
import { playPage } from '../../../src/lib/tools/explorer/playground-page.js'
import { Bench, jsonOf } from '../../commands/musig.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { complaints } from '../../package/complaints.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-play-'))
const file = join(folder, 'musig.html')
writeFileSync(file, playPage())
const bench = new Bench()

/** One browser for all tests, because its start takes longer than they do. */
let browser: BrowserContext
let finish = () => {}
let running: Promise<void> | undefined
test.before(
  () =>
    new Promise<void>((resolve, reject) => {
      if (chromiumPath === undefined) return resolve()
      running = withChromium((context) => {
        browser = context
        resolve()
        return new Promise<void>((done) => {
          finish = done
        })
      })
      running.catch(reject)
    }),
)
test.after(async () => {
  finish()
  await running
  bench.remove()
  rmSync(folder, { recursive: true, force: true })
})

/** Opens the page, and fails if the page logs anything to the console. */
async function opened(work: (page: Page) => Promise<void>, address = ''): Promise<void> {
  const page = await browser.newPage()
  const said: string[] = []
  page.on('console', (message) => said.push(message.text()))
  page.on('pageerror', (error) => said.push(String(error)))
  await page.goto(`${pathToFileURL(file)}${address}`)
  await page.getByRole('toolbar').waitFor()
  // Play at the highest speed.
  for (let i = 0; i < 5; i++) await page.keyboard.press('+')
  await work(page)
  await page.close()
  assert.equal(said, [])
}

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })

/** A projector and a phone. */
const SCREENS = [
  { width: 1280, height: 720 },
  { width: 390, height: 800 },
]

/** Runs in the page, and collects the texts that are drawn on a canvas from then on. */
const RECORD_CANVAS_TEXTS =
  'globalThis.texts = []; void (CanvasRenderingContext2D.prototype.fillText = (text) => texts.push(text))'

if (chromiumPath === undefined) {
  skipped(9, 'no chromium on this machine: the page to play with was not opened (apt-get install chromium)', 'chromium')
} else {
  test('a transaction is played to its end, step by step, and back; the URL replays it', () =>
    opened(async (page) => {
      await page.getByLabel('Lesson', { exact: true }).selectOption('Free play')
      await page.getByText('Nothing yet').waitFor()
      await page.getByRole('textbox', { name: 'text' }).fill('<img src=x onerror=globalThis.hurt=1>')
      await page.getByRole('textbox', { name: 'keys' }).fill('"><script>globalThis.hurt=1</script>')
      await button(page, 'Submit').click()
      await page.getByText('executed by 5 of 5').waitFor()
      assert.is(
        await page.locator('#logs [scope=colgroup]').last().textContent(),
        'Log of "><script>globalThis.hurt=1</script>',
      )
      assert.equal(await page.locator('#logs tbody tr').allTextContents(), [
        '0T1T1',
        '1T1T1',
        '2T1T1',
        '3T1T1',
        '4T1T1',
      ])
      assert.match((await page.locator('.client').textContent()) ?? '', 'confirmed:T1 <img src=x')
      await page.getByText('Idle: no messages').waitFor()
      await page.keyboard.press('Home')
      await page.getByText('Nothing yet').waitFor()
      await page.keyboard.press('ArrowRight')
      await page.getByText('Signer 0 proposes T1').waitFor()
      const address = page.url()
      await page.goto('about:blank')
      await page.goto(address)
      await button(page, 'Play').click()
      await page.getByText('executed by 5 of 5').waitFor()
      assert.is(await page.evaluate('globalThis.hurt'), undefined)
    }))

  test('a recorded run has the order, certificates and digests of musig sim run --json', async () => {
    const flags = ['-n', '7', '--seed', '21', '--txs', '6', '--contention', '1', '--hot-keys', '2', '--restarts', '1']
    const told = jsonOf(
      await bench.musig(['sim', 'run', ...flags, '--priority', 'id', '--json']),
    ) as unknown as RunResult & {
      order: FinalOrder
    }
    assert.ok(told.order.batches.length > 3)
    const scenario = { ...DEFAULT_SCENARIO, n: 7, seed: 21, txs: 6, contention: 1, hotKeys: 2, restarts: 1 }
    await opened(
      async (page) => {
        await button(page, 'Play').click()
        await page.getByText('Idle: no messages').waitFor()
        await page.getByText('Certificates and digests').click()
        const shown = await page.locator('#digests td').allTextContents()
        const wanted = told.order.batches.map(({ decided, ballot, batchId, certificate }) => [
          decided === 'fast' ? 'on the fast path' : `in ballot ${ballot}`,
          batchId,
          certificate,
        ])
        assert.equal(
          wanted.map((_, row) => shown.slice(row * 4 + 1, row * 4 + 4)),
          wanted,
        )
        assert.equal(await page.locator('#digests dd').allTextContents(), [
          told.order.orderDigest,
          told.order.machineDigest,
        ])
      },
      `#${formatFragment({ scenario, acts: [] })}`,
    )
  })

  test('each step of each lesson is on the screen with the panel that it points to, without scrolling', () =>
    opened(async (page) => {
      for (const { title, steps } of LESSONS)
        for (const [i, { says, pointsTo }] of steps.entries()) {
          await page.getByText(says[0] ?? '', { exact: true }).waitFor()
          for (const size of SCREENS) {
            await page.setViewportSize(size)
            await page.evaluate('scrollTo(0, 0)')
            for (const part of ['#lesson', `#${pointsTo}.pointed`]) {
              const { x = -1, y = -1, width = 0, height = 0 } = (await page.locator(part).boundingBox()) ?? {}
              const isInside = x >= 0 && y >= 0 && x + width <= size.width && y + height <= size.height
              assert.ok(isInside, `${title}, step ${i + 1}, at ${size.width}: ${part} ends at ${y + height}`)
            }
          }
          await page.locator('#lesson button').click()
        }
      await page.getByRole('heading', { name: 'Free play' }).waitFor()
      await page.goBack()
      await page.getByRole('heading', { name: LESSONS.at(-1)?.title ?? '' }).waitFor()
    }))

  test('the page opens on a tree with a client and a legend, and messages carry their transactions', () =>
    opened(async (page) => {
      await page.getByRole('button', { name: 'Tree', pressed: true }).waitFor()
      assert.match((await page.locator('.client').textContent()) ?? '', 'T1 pay bob')
      assert.match((await page.getByRole('list', { name: 'Legend' }).textContent()) ?? '', /^ProposalVoteCertificate/)
      await page.evaluate(RECORD_CANVAS_TEXTS)
      await page.getByLabel('Lesson', { exact: true }).selectOption({ index: 1 })
      await until('a message with T2 is drawn', () => page.evaluate<boolean>("texts.includes('T2')"), 60_000)
    }))

  test('the lesson on two conflicting transactions shows 3 : 2, and nothing that looks decided', () =>
    opened(async (page) => {
      for (const step of [2, 3]) {
        await button(page, 'Continue').click()
        await page.getByText(`Step ${step} of`).waitFor()
      }
      assert.match((await page.locator('#votes').textContent()) ?? '', 'T2 3 : 2 T1No quorum')
      assert.is(await page.locator(':is(#votes, #transactions) .good').count(), 0)
      assert.equal(await complaints(page), [])
    }, '#lesson=rivals'))

  test('a user can kill a signer, partition the network and read the events with the keyboard alone', () =>
    opened(async (page) => {
      await page
        .getByRole('toolbar')
        .getByRole('button', { name: /^Signer 0/ })
        .focus()
      await page.keyboard.press('ArrowRight')
      await page.keyboard.press('ArrowRight')
      await page.getByRole('heading', { name: 'Signer 2' }).waitFor()
      await button(page, 'Kill it').focus()
      await page.keyboard.press('Enter')
      await page.getByRole('button', { name: /^Signer 2 .*is down/ }).waitFor()
      await button(page, 'Partition the network').focus()
      await page.keyboard.press('Enter')
      await button(page, 'Heal the network').waitFor()
      assert.match(
        (await page.getByRole('log').textContent()) ?? '',
        /Network partition: signers 0, 1 cannot reach the others\..*Signer 2 is killed\./,
      )
      await page.waitForURL(/do=0\/kill\/2;0\/part\/0,1$/)
    }, '#seed=1'))

  test('the accessibility checker finds nothing, with all parts open and a signer chosen', () =>
    opened(async (page) => {
      await page
        .getByRole('toolbar')
        .getByRole('button', { name: /^Signer 1/ })
        .click()
      await page.getByRole('heading', { name: 'Signer 1' }).waitFor()
      await button(page, 'Play').click()
      await page.getByText('Why this order').click()
      await page.getByText('Scores and paths').first().waitFor()
      await page.evaluate("for (const part of document.querySelectorAll('details')) part.open = true")
      assert.equal(await complaints(page), [])
      assert.equal(await crowding(page), [])
      await page.evaluate("document.querySelector('h2').style.translate = '0 1.5rem'")
      assert.ok((await crowding(page)).length > 0, 'a heading over its text is seen')
    }, '#seed=1&do=0/submit/0/alice/a;0/submit/1/alice/b;0/submit/2/alice/c'))

  test('nothing is clipped or covered with few or many signers, in a circle and in a tree', async () => {
    for (const n of [5, 31, 127])
      await opened(async (page) => {
        // With 127 signers the whole run would take long.
        await button(page, n < 127 ? 'Play' : 'Step').click()
        await page.getByText(n < 127 ? `executed by ${n - 1} of ${n}` : 'Signer 0 proposes T1').waitFor()
        await page.getByText('Why this order').click()
        await page
          .getByText(n < 127 ? 'Scores' : 'Nothing is decided yet')
          .last()
          .waitFor()
        assert.equal(await crowding(page), [], `${n} in a circle`)
        await button(page, 'Tree').click()
        assert.equal(await crowding(page), [], `${n} in a tree`)
      }, `#seed=1&n=${n}&do=0/submit/0/alice/a;0/kill/3;0/lie/4/equivocate`)
  })

  test('a user who prefers reduced motion gets steps without animation', () =>
    opened(async (page) => {
      await page.emulateMedia({ reducedMotion: 'reduce' })
      await button(page, 'Play').click()
      const drawn = () => page.evaluate("document.querySelector('canvas').toDataURL()")
      await page.getByRole('log').getByText('phase 1a').waitFor()
      await button(page, 'Pause').click()
      const before = await drawn()
      await page.evaluate('new Promise(requestAnimationFrame).then(() => new Promise(requestAnimationFrame))')
      assert.is(await drawn(), before)
    }, '#seed=1&do=0/submit/0/alice/x'))
}

test.run()
