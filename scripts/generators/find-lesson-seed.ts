/**
 * Finds a seed for which the text of a lesson of the play page is true, after a change to the
 * protocol has changed its run. Usage: node --import tsx FILE LESSON
 */
import { LESSONS } from '../../src/lib/simulator/playground/lessons.js'
import { checkLesson } from '../../test/simulator/playground/lesson-claims.js'

const MAX_SEED = 20_000

const lesson = LESSONS.find(({ name }) => name === process.argv[2])
if (!lesson) throw new Error(`name one of these lessons: ${LESSONS.map(({ name }) => name).join(', ')}`)
for (let seed = 1; ; seed++) {
  try {
    checkLesson({ ...lesson, run: lesson.run.replace(/seed=\d+/, `seed=${seed}`) })
    console.log(`Use seed=${seed} for the lesson “${lesson.name}” in src/lib/simulator/playground/lessons.ts.`)
    break
  } catch (cause) {
    if (seed === MAX_SEED) throw new Error(`no seed up to ${MAX_SEED} fits; change the lesson's text`, { cause })
  }
}
