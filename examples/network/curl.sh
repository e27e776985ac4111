#!/bin/sh
# Calls a signer's API with curl in two ways. Both check the signer's key against the manifest.
# Usage: curl.sh CLUSTER SIGNER URL TOKEN_FILE
#   for example: curl.sh bank 0 https://api.a.example/api/status app.token
set -eu
cluster=$1 signer=$2 url=$3 token_file=$4

# The signer gets only its own credential, because it could use the token at the other signers.
musig access credentials --cluster "$cluster" --token-file "$token_file" --out curl > /dev/null

# The credential goes through stdin, so that other users do not see it in the list of processes.
get() {
  printf 'Authorization: Bearer %s\n' "$(cat "curl.$signer.credential")" |
    curl --silent --show-error --fail --header @- "$@" "$url"
}

# 1. Trust the certificate. Fetch it again when the signer's host names change.
musig cluster tls-certificate --cluster "$cluster" --signers "$signer" > "signer-$signer.pem"
get --cacert "signer-$signer.pem"

# 2. Pin the key, which never changes. --insecure skips authorities and names, but not the pin.
pin=$(musig cluster tls-certificate --cluster "$cluster" --signers "$signer" --pin)
get --insecure --pinnedpubkey "$pin"
