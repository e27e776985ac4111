#!/bin/sh
# Installs each signer or peer in this folder as a systemd service and starts it. Run it as root. It is safe to run again: it
# replaces the unit and adds missing files, but keeps each file in /etc, because operators edit tokens, addresses
# and flags there. It never touches a store. If signers are running, it restarts one at a time, and waits until
# each is ready.
set -eu
cd "$(dirname "$0")"
# The services cannot access home folders.
case $(readlink -f "$(command -v musig)") in
  '' | /home/* | /root/*)
    echo 'Error: services need musig outside of home folders: npm install --global --install-links FOLDER, as root' >&2
    exit 1 ;;
esac
unit=musig-signer config=/etc/musig
if [ -e musig-peer@.service ]; then unit=musig-peer config=/etc/musig-peer; fi
public_key() { node --print 'const key = JSON.parse(require("fs").readFileSync(process.argv[1])); key.publicKey ?? key.pubkey ?? key.linkKey' "$1"; }
# Prints the name of the service for the folder $1. A key that is installed keeps its name: a second service would run
# it with an empty store, and could contradict its earlier votes.
service_of() {
  for other in "$config"/*/key.json; do
    if [ -e "$other" ] && [ "$(public_key "$other")" = "$(public_key "$1/key.json")" ]; then
      basename "$(dirname "$other")"
      return
    fi
  done
  if [ -e "$config/$1/key.json" ]; then
    echo "Error: $config/$1 has another key than $PWD/$1. If that one has been replaced, stop $unit@$1, and move its folders in $config and /var/lib away." >&2
    exit 1
  fi
  echo "$1"
}
names=
for key in */key.json; do names="$names $(service_of "${key%/key.json}")"; done
id musig >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/musig --shell /usr/sbin/nologin musig
install -m 644 "$unit@.service" /etc/systemd/system
set -- $names
for key in */key.json; do
  folder=${key%/key.json} name=$1
  shift
  [ "$name" = "$folder" ] || echo "The key of $folder is installed as $name, and keeps that name."
  install -d -m 755 "$config"
  install -d -o musig -g musig -m 700 "$config/$name"
  if [ -d "$folder/machines" ]; then install -d -o musig -g musig -m 700 "$config/$name/machines"; fi
  for file in "$folder"/* "$folder"/machines/*; do
    [ -f "$file" ] || continue
    installed="$config/$name/${file#*/}"
    # A state machine that is a program must stay executable.
    mode=600
    case $file in */machines/*) mode=700 ;; esac
    if [ ! -e "$installed" ]; then
      install -o musig -g musig -m "$mode" "$file" "$installed"
      if [ "$file" = "$folder/environment" ]; then sed "s#/musig/$folder/#/musig/$name/#g" "$file" >"$installed"; fi
    elif ! cmp -s "$file" "$installed"; then
      echo "Kept $installed, which differs from $PWD/$file. To replace it, remove it and run this script again."
    fi
  done
done
# Prints the state that a signer reports at /healthz, or nothing. Its PID file has its address.
state_of() {
  node --eval '
    const { url } = JSON.parse(require("fs").readFileSync(process.argv[1], "utf8"))
    const request = require(url.split(":")[0]).get(`${url}/healthz`, { rejectUnauthorized: false }, (response) =>
      require("stream/consumers").json(response).then(({ status }) => console.log(status)))
    request.setTimeout(5000, () => request.destroy())
  ' "/var/lib/musig/$1/store/signer.pid" 2>/dev/null || true
}
# New signers cannot be ready before a quorum has been installed, so only a working cluster is waited for.
waits=false
for name in $names; do
  if [ "$unit" = musig-signer ] && [ "$(state_of "$name")" = ready ]; then waits=true; fi
done
systemctl daemon-reload
for name in $names; do
  systemctl enable "$unit@$name"
  systemctl restart "$unit@$name"
  while $waits && state=$(state_of "$name") && [ "$state" != ready ] && [ "$state" != evicted ]; do
    echo "Waiting until $name is ready; it is: ${state:-not responding}. See: journalctl --unit musig-signer@$name"
    sleep 3
  done
done
