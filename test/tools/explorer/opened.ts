/** The explorer of a small cluster, opened in a browser as its command opens it. */
import type { BrowserContext, Locator, Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../../src/lib/tools/explorer/explorer-server.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { withChromium } from '../../package/chromium.js'

/**
 * Presses a form's button with the keyboard, confirms if the form asks, and waits for the outcome.
 * Returns the consequence that the form stated, if any, and the message of success.
 */
export async function act(form: Locator): Promise<{ consequence: string; message: string }> {
  await form.getByRole('button').first().press('Enter')
  const question = form.getByRole('alertdialog')
  const consequence = ((await question.isVisible()) && (await question.locator('p').textContent())) || ''
  if (consequence) await question.getByRole('button', { name: /^Yes/ }).press('Enter')
  const outcome = form.locator('[role=status]:is(.good, .bad)')
  const message = (await outcome.textContent({ timeout: 60_000 })) ?? ''
  assert.is(await outcome.getAttribute('class'), 'notice good', message)
  return { consequence, message }
}

/** Finds the form that has this button. */
export function formOf(page: Page, label: string): Locator {
  return page.locator('form', { has: page.getByRole('button', { name: label, exact: true }) })
}

/** Opens the address that the explorer has printed, and waits for the page after the sign-in. */
export async function signIn(page: Page, opened: string): Promise<void> {
  await page.goto(opened, { waitUntil: 'commit' })
  await page.getByRole('searchbox').waitFor()
  await page.waitForURL(({ hash }) => hash === '')
}

/** The header with which a program reads the explorer that has printed this address. */
export function secretHeader(opened: string): { authorization: string } {
  return { authorization: `Bearer ${opened.replace(/.*#secret=/, '')}` }
}

/** Returns the address at which a browser reads the overview once it has signed in. */
export async function overviewOf(opened: string): Promise<string> {
  const response = await fetch(new URL('/sign-in', opened), { method: 'POST', headers: secretHeader(opened) })
  return new URL(`${await response.text()}/`, opened).href
}

export class OpenedExplorer {
  readonly cluster = new LiveCluster()
  #explorer: Explorer | undefined
  #opened = ''
  #url = ''

  /** Starts a cluster with some conflicting transfers, and its explorer. */
  async start(): Promise<void> {
    await this.cluster.up('ledger')
    await this.cluster.quarrel()
    await this.listen()
  }

  /** Starts the explorer of a cluster that is already running. */
  async listen(): Promise<void> {
    this.#explorer = new Explorer({ home: this.cluster.home, cluster: 'default' }, loadCrypto())
    this.#opened = await this.#explorer.listen()
    this.#url = await overviewOf(this.#opened)
  }

  async end(): Promise<void> {
    this.#explorer?.close()
    await this.cluster.end()
  }

  /** The address of the overview. */
  get url(): string {
    return this.#url
  }

  /** Returns the text of a page. */
  async read(path: string): Promise<string> {
    return (await fetch(new URL(path, this.#opened), { headers: secretHeader(this.#opened) })).text()
  }

  /**
   * Does `work` with the page that may change the cluster, or with that of another explorer. Its
   * scripts must not fail.
   */
  async inBrowser(work: (page: Page, browser: BrowserContext) => Promise<void>, opened = this.#opened): Promise<void> {
    await withChromium(
      async (browser) => {
        const page = await browser.newPage()
        const errors: string[] = []
        page.on('pageerror', (error) => errors.push(String(error)))
        await signIn(page, opened)
        await work(page, browser)
        assert.is(await page.evaluate('globalThis.hurt'), undefined, 'text from others is no script')
        assert.equal(errors, [])
      },
      { offline: false },
    )
  }
}
