/**
 * The Play page: a single HTML file, written by the build, that simulates the protocol in the
 * browser and loads no other resources.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { h } from 'preact'
import { renderDocument } from '../../inspect/style/render-document.js'
import type { Recording } from '../../simulator/playground/recording-player.js'
import { packageFolder } from '../../system/package-folder.js'

/** Assembles the HTML document of the Play page. Called by the build. */
export function playDocument(script: string, style: string): string {
  const digest = createHash('sha256').update(script).digest('base64')
  const policy = `default-src 'none'; style-src 'unsafe-inline'; script-src 'sha256-${digest}'; worker-src blob:; base-uri 'none'; form-action 'none'`
  const hint = h('noscript', null, 'This page runs the protocol in your browser, which needs JavaScript.')
  return renderDocument({ title: 'Play · MuSig Paxos', policy, style, script }, h('div', { id: 'play' }, hint))
}

/**
 * Returns the Play page with an embedded cluster recording, which the page replays instead of
 * running a simulation. `<` is escaped, so that untrusted text cannot close the script element.
 */
export function recordedPage(recording: Recording): string {
  const json = JSON.stringify(recording).replaceAll('<', '\\u003c')
  return playPage().replace(
    '<div id="play">',
    (match) => `<script type="application/json" id="recording">${json}</script>${match}`,
  )
}

/** Reads the Play page that the build wrote. */
export function playPage(): string {
  return readFileSync(join(packageFolder, 'dist', 'play.html'), 'utf8')
}
