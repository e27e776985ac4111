/** Finds unreadable text on a page: clipped, covered, out of bounds or too small. */
import type { Page } from 'playwright-core'

/** Phone, laptop, large screen. */
const WIDTHS = [390, 1280, 2560]

/**
 * Returns the problems with a page's text at each width. Scrollable content does not count as
 * clipped.
 */
export async function crowding(page: Page, widths: readonly number[] = WIDTHS): Promise<string[]> {
  const found: string[] = []
  for (const width of widths) {
    await page.setViewportSize({ width, height: 800 })
    // Some parts are laid out again for the new size.
    await page.evaluate('new Promise(requestAnimationFrame).then(() => new Promise(requestAnimationFrame))')
    found.push(...((await page.evaluate(LOOK)) as string[]).map((fault) => `${width}: ${fault}`))
  }
  return found
}

/** Runs in the page. */
const LOOK = `(() => {
  const faults = new Set()
  const width = document.documentElement.clientWidth
  if (document.documentElement.scrollWidth > width + 1) faults.add('the page is wider than its window')
  const lines = []
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  while (texts.nextNode()) {
    const { data, parentElement: element } = texts.currentNode
    const says = data.trim().slice(0, 40)
    if (says === '' || element.closest('title, desc, script, noscript, option, .unseen') || !element.checkVisibility())
      continue
    const range = document.createRange()
    range.selectNodeContents(texts.currentNode)
    let shown = { left: 0, right: width, top: -Infinity, bottom: Infinity }
    let scroller
    for (let around = element; around !== document.body; around = around.parentElement) {
      const isClosed = getComputedStyle(around).overflowX !== 'visible' || around.matches('.stage')
      if (!isClosed || scroller) continue
      if (getComputedStyle(around).overflowX === 'auto') scroller = around
      shown = around.getBoundingClientRect()
    }
    for (const { left, right, top, bottom } of range.getClientRects()) {
      if (right - left < 1) continue
      const isCut = left < shown.left - 2 || right > shown.right + 2 || top < shown.top - 2 || bottom > shown.bottom + 2
      if (isCut && !scroller) faults.add('cut: ' + says)
      if (bottom - top < 10) faults.add('too small: ' + says)
      // Letters do not fill their line.
      const room = (bottom - top) / 5
      lines.push({ left, right, top: top + room, bottom: bottom - room, says, scroller, isCut })
    }
  }
  const pen = document.createElement('canvas').getContext('2d')
  for (const field of document.querySelectorAll('input[placeholder]')) {
    if (!field.checkVisibility()) continue
    const { font, paddingLeft, paddingRight } = getComputedStyle(field)
    pen.font = font
    const room = field.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight)
    if (pen.measureText(field.placeholder).width > room + 1) faults.add('cut: ' + field.placeholder)
  }
  lines.sort((a, b) => a.top - b.top)
  lines.forEach((one, i) => {
    for (let j = i + 1; j < lines.length && lines[j].top < one.bottom; j++) {
      const other = lines[j]
      // What is scrolled away covers nothing elsewhere.
      if ((one.isCut || other.isCut) && one.scroller !== other.scroller) continue
      if (one.left + 1 < other.right && other.left + 1 < one.right) faults.add(one.says + ' × ' + other.says)
    }
  })
  return [...faults]
})()`
