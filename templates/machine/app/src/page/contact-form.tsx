import { useSealed, useSubmit } from 'musig-paxos/app/react'
import { useState } from 'react'
import { Contact } from '../machine/tables.js'
import type { Client, LiveMember } from './client.js'
import { checkPhoto, PHOTO_TYPES } from './photo.js'
import { Problem } from './problems.js'
import { Button, Card, Feedback } from './ui.js'

export function ContactForm({ app, member }: { app: Client; member: LiveMember }) {
  const saved = useSealed(app, member.row?.contact, Contact.parse)
  const photo = useSealed(app, member.row?.photo)
  // The calls of one hook are sent in order, so a photo can be removed while a save is on its way.
  const setContact = useSubmit(app, 'setContact')
  const [success, setSuccess] = useState('')
  const [changes, setChanges] = useState<Partial<Contact>>({})
  const [savedChanges, setSavedChanges] = useState<Contact>()
  const isBusy = setContact.status === 'sending'
  const contact = { name: '', address: '', ...saved.value, ...changes }
  const error = saved.error ?? photo.error
  // Changes that are saved must go, or this form would later undo a change from another device.
  const isSaved = contact.name === saved.value?.name && contact.address === saved.value.address
  if (isSaved && Object.keys(changes).length > 0) setChanges({})
  // The notice of a failure goes away, and the card would then call an unsaved text verified.
  const hasFailed = setContact.status === 'error' || setContact.outcome?.ok === false
  const isUnsaved = isBusy || hasFailed || (Object.keys(changes).length > 0 && changes !== savedChanges)

  /** The values go to the shop's server. Only their references go into the operation, which is permanent. */
  async function save(form: HTMLFormElement) {
    const picker = form.elements.namedItem('photo') as HTMLInputElement
    const file = picker.files?.[0]
    const trimmed = { name: contact.name.trim(), address: contact.address.trim() }
    async function sealInput() {
      if (file) await checkPhoto(file)
      return { ...(file && { photo: await app.sealFile(file) }), contact: await app.seal(trimmed) }
    }
    setChanges(trimmed)
    setSuccess('Your contact is saved.')
    if (!(await setContact.submit(sealInput))?.ok) return
    setSavedChanges(trimmed)
    picker.value = ''
  }

  function removePhoto() {
    setSuccess('Your photo is removed.')
    void setContact.submit({ photo: null })
  }

  const field = (name: keyof Contact) => ({
    value: contact[name],
    required: true,
    maxLength: Contact.shape[name].maxLength ?? undefined,
    pattern: '(?=.*\\S)\\P{Cc}*',
    title: 'Text that is not blank, and has no tabs or other control characters',
    onChange: ({ target }: { target: HTMLInputElement }) => setChanges({ ...changes, [name]: target.value }),
  })

  return (
    <Card title="Your contact" data={error ? { ...member, status: 'stale' } : member} isUnsaved={isUnsaved}>
      <div className="contact">
        {photo.url && <img src={photo.url} alt="Portrait" />}
        <p className="detail">
          We keep these details. When you book, the lending shop gets them until that booking ends.
        </p>
        {member.row?.photo && <Button onClick={removePhoto}>Remove photo</Button>}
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
          Photo (optional, up to 16 MiB) <input name="photo" type="file" accept={PHOTO_TYPES.join()} />
        </label>
        <Button type="submit" className="primary" disabled={isBusy}>
          {isBusy ? 'Saving…' : 'Save'}
        </Button>
      </form>
      {/* During an outage, the banner says the same. */}
      <Problem error={member.error ? undefined : error} />
      <Feedback of={setContact} success={success} />
    </Card>
  )
}
