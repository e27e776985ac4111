import { useSealed, useSubmit } from 'musig-paxos/app/react'
import { useState } from 'react'
import { Contact } from '../machine/tables.js'
import type { Client, LiveMember } from './client.js'
import { Button, Card, Feedback } from './ui.js'

export function ContactForm({ app, member }: { app: Client; member: LiveMember }) {
  const saved = useSealed(app, member.row?.contact, Contact.parse)
  const photo = useSealed(app, member.row?.photo)
  const setContact = useSubmit(app, 'setContact')
  const removal = useSubmit(app, 'setContact')
  const { contact: savedContact, photo: savedPhoto } = member.row ?? {}
  const [changes, setChanges] = useState<Partial<Contact>>({})
  const isBusy = setContact.status === 'sending'
  const contact = { name: '', address: '', ...saved.value, ...changes }
  const error = saved.error ?? photo.error
  // Changes that are saved must go, or this form would later undo a change from another device.
  const isSaved = contact.name === saved.value?.name && contact.address === saved.value.address
  if (isSaved && Object.keys(changes).length > 0) setChanges({})

  /** The values go to the shop's server. Only their references go into the operation, which is permanent. */
  async function save(form: HTMLFormElement) {
    const picker = form.elements.namedItem('photo') as HTMLInputElement
    const file = picker.files?.[0]
    const sealInput = async () => ({
      ...(file && { photo: await app.sealFile(file) }),
      contact: await app.seal(contact),
    })
    if ((await setContact.submit(sealInput))?.ok) picker.value = ''
  }

  const field = (name: keyof Contact) => ({
    value: contact[name],
    required: true,
    maxLength: Contact.shape[name].maxLength ?? undefined,
    pattern: '\\P{Cc}*',
    title: 'Text without tabs or other control characters',
    onChange: ({ target }: { target: HTMLInputElement }) => setChanges({ ...changes, [name]: target.value }),
  })

  return (
    <Card title="Your contact" data={member}>
      <div className="contact">
        {photo.url && <img src={photo.url} alt="Portrait" />}
        <p className="detail">
          We keep these details. When you book, the lending shop gets them until that booking ends.
        </p>
        {savedContact && savedPhoto && (
          <Button
            disabled={removal.status === 'sending'}
            onClick={() => removal.submit({ contact: savedContact, photo: null })}
          >
            Remove photo
          </Button>
        )}
      </div>
      <form
        className="fields"
        onSubmit={(event) => {
          event.preventDefault()
          void save(event.currentTarget)
        }}
      >
        <label className="wide">
          Name <input autoComplete="name" {...field('name')} />
        </label>
        <label className="wide">
          Address <input autoComplete="street-address" {...field('address')} />
        </label>
        <label className="wide">
          Photo (optional, up to 16 MiB) <input name="photo" type="file" accept="image/jpeg,image/png,image/webp" />
        </label>
        <Button type="submit" className="primary" disabled={isBusy}>
          {isBusy ? 'Saving…' : 'Save'}
        </Button>
      </form>
      <p role="alert" className="notice">
        {error && `Error: ${error.message}`}
      </p>
      <Feedback of={setContact} success="Your contact is saved." />
      {!(savedPhoto && removal.outcome?.ok) && <Feedback of={removal} success="Your photo is removed." />}
    </Card>
  )
}
