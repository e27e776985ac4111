#!/bin/sh
# Installs each signer in this folder as a systemd service and starts it. Run it as root. It is safe to run again: it
# replaces the unit and adds missing files, but keeps each file in /etc/musig, because operators edit tokens, addresses
# and flags there. It never touches a signer's store. If signers are running, it restarts one at a time, and waits until
# each is ready.
set -eu
cd "$(dirname "$0")"
# The services cannot access home folders.
case $(readlink -f "$(command -v musig)") in
  '' | /home/* | /root/*)
    echo 'Error: services need musig outside of home folders: npm install --global --install-links FOLDER, as root' >&2
    exit 1 ;;
esac
id musig >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/musig --shell /usr/sbin/nologin musig
install -m 644 'musig-signer@.service' /etc/systemd/system
for key in */key.json; do
  name=${key%/key.json}
  install -d -m 755 /etc/musig
  install -d -o musig -g musig -m 700 "/etc/musig/$name"
  if [ -d "$name/machines" ]; then install -d -o musig -g musig -m 700 "/etc/musig/$name/machines"; fi
  for file in "$name"/* "$name"/machines/*; do
    [ -f "$file" ] || continue
    installed="/etc/musig/$file"
    # A state machine that is a program must stay executable.
    mode=600
    case $file in */machines/*) mode=700 ;; esac
    if [ ! -e "$installed" ]; then
      install -o musig -g musig -m "$mode" "$file" "$installed"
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
for key in */key.json; do
  if [ "$(state_of "${key%/key.json}")" = ready ]; then waits=true; fi
done
systemctl daemon-reload
for key in */key.json; do
  name=${key%/key.json}
  systemctl enable "musig-signer@$name"
  systemctl restart "musig-signer@$name"
  while $waits && state=$(state_of "$name") && [ "$state" != ready ] && [ "$state" != evicted ]; do
    echo "Waiting until $name is ready; it is: ${state:-not responding}. See: journalctl --unit musig-signer@$name"
    sleep 3
  done
done
