# The state with which a new cluster starts: each key with its value.
# `!publicKey NAME` is the public key of a client, given by its name or its .pub.json file.
admin: !publicKey admin
