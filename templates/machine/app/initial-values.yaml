# The state with which a new cluster starts.
# `!publicKey NAME` is the public key of a client, given by its name or its .pub.json file.

# Each shop has a login server, whose customers get accounts such as 5f0c…@north.
issuers:
  north: !publicKey north-login
  south: !publicKey south-login

rows:
  shop:
    - { name: north, staffKey: !publicKey north-staff }
    - { name: south, staffKey: !publicKey south-staff }
  item:
    - { id: drill, shop: north, title: Hammer drill, lateFee: 150, periods: [] }
    - { id: ladder, shop: south, title: Folding ladder, lateFee: 100, periods: [] }
