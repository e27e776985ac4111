#!/usr/bin/env -S node --import tsx
// Runs the commands from src/, without a build: `npm run dev -- COMMAND`.
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { execute, Plugin, settings } from '@oclif/core'

// oclif finds the sources through the compiler's JavaScript API, which TypeScript 7 lacks. With
// auto-transpilation enabled, oclif would silently run an outdated dist/.
settings.enableAutoTranspile = false

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const pjson = JSON.parse(readFileSync(`${root}/package.json`, 'utf8').replaceAll('./dist/', './src/'))
// A build's manifest points to dist/, and oclif ignores it only for a plugin that it is given.
const musig = new Plugin({ root, pjson, isRoot: true, ignoreManifest: true })
await musig.load()
await execute({ loadOptions: { root, pjson, plugins: new Map([[musig.name, musig]]) } })
