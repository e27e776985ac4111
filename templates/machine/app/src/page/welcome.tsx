export function Welcome({ isDeleted }: { isDeleted: boolean }) {
  return (
    <section className="welcome">
      <p role="status" className="notice success">
        {isDeleted && 'Your account is deleted, with your contact and your photo.'}
      </p>
      <h2>Why buy what you need for a day?</h2>
      <p>Sign in to borrow a tool from any of our shops. Every booking comes with a proof that you can keep.</p>
      <a className="button primary" href="/login">
        Sign in
      </a>
    </section>
  )
}
