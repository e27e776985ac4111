# The state with which a new cluster starts.
# `!publicKey NAME` is the public key of a client, given by its name or its .pub.json file.

# An issuer can seal values, and keeps those that are shared with it.
issuers:
  north: !publicKey north
  south: !publicKey south

rows:
  company:
    - { name: north, publicKey: !publicKey north }
    - { name: south, publicKey: !publicKey south }
