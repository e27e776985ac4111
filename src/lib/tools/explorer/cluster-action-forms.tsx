/**
 * Renders the forms that change the cluster. Each form shows the equivalent command, filled in with
 * the user's input, and its own outcome. The forms are visible only if the page has the secret.
 */

import { Card } from '../../inspect/style/components.js'
import { clusterFlagSuffix } from '../cluster/cluster-folder.js'
import type { Situation } from './action-consequences.js'
import type { Action, ActionGroups } from './run-actions-from-web-page.js'

/** The card with one form per action. */
export function ActionsCard({ cluster, groups, at }: { cluster: string; groups: ActionGroups; at: Situation }) {
  return (
    <Card id="actions" title="Actions">
      <p class="unable faint">Open this page with musig explorer to change the cluster from here.</p>
      {Object.entries(groups).map(([title, actions]) => (
        <div class="able stack">
          <h3>{title}</h3>
          <div class="forms">
            {actions.map((action) => (
              <ActionForm cluster={cluster} action={action} at={at} />
            ))}
          </div>
        </div>
      ))}
    </Card>
  )
}

function ActionForm({ cluster, action, at }: { cluster: string; action: Action; at: Situation }) {
  const { name, label, fields } = action
  const consequence = action.consequence?.(at)
  const command = `musig ${action.command.replace('SIGNER', String(at.signer))}${clusterFlagSuffix(cluster)}`
  return (
    <form class="act stack" action={`/do/${name}`}>
      {at.signer !== undefined && <input type="hidden" name="signer" value={at.signer} />}
      <div class="row">
        {Object.entries(fields).map(([field, example]) => (
          <label for={`${name}-${field}`}>
            {field === 'lie' ? 'strategy' : field}
            {typeof example === 'string' ? (
              <input
                id={`${name}-${field}`}
                name={field}
                placeholder={example}
                required
                autocomplete="off"
                maxlength={10_000}
              />
            ) : (
              <select id={`${name}-${field}`} name={field}>
                {example.map((choice) => (
                  <option>{choice}</option>
                ))}
              </select>
            )}
          </label>
        ))}
        <button type="submit" class={consequence && 'danger'}>
          {label}
        </button>
        <code data-command={command}>{command}</code>
      </div>
      {consequence && (
        <div
          class={`confirm notice ${consequence.isGrave ? 'bad' : 'warn'} stack`}
          role="alertdialog"
          aria-label={label}
          aria-describedby={`${name}-consequence`}
          hidden
        >
          <p id={`${name}-consequence`}>{consequence.text}</p>
          <div class="row">
            <button type="submit" class="danger primary">
              Yes, {label.toLowerCase()}
            </button>
            <button type="button">Cancel</button>
          </div>
        </div>
      )}
      <div role="status" />
    </form>
  )
}
