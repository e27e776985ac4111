#!/bin/sh
# Installs each signer in this folder as a systemd service and starts it. Run it as root. It is safe to run again: it
# replaces the unit and adds missing files, but keeps each file in /etc/musig, because operators edit tokens, addresses
# and flags there. It never touches a signer's store.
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
systemctl daemon-reload
for key in */key.json; do
  systemctl enable "musig-signer@${key%/key.json}"
  systemctl restart "musig-signer@${key%/key.json}"
done
