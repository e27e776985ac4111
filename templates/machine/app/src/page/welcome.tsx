export function Welcome() {
  return (
    <section className="welcome">
      <h2>Why buy what you need for a day?</h2>
      <p>Sign in to borrow a tool from any of our shops. Every booking comes with a proof that you can keep.</p>
      <a className="button primary" href="/login">
        Sign in
      </a>
    </section>
  )
}
