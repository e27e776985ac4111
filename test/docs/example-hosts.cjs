// Preloaded into a process, so that a.example, b.example and so on lead to separate loopback addresses.
// EXAMPLE_NETWORK has the first three numbers of these addresses.
const dns = require('node:dns')

const addressOf = (host) =>
  /^[a-z]\.example$/.test(host) ? `${process.env.EXAMPLE_NETWORK}.${host.charCodeAt(0)}` : host
for (const resolver of [dns, dns.promises]) {
  const { lookup } = resolver
  resolver.lookup = (host, ...others) => lookup(addressOf(host), ...others)
}
require('node:module').syncBuiltinESMExports()
