# Downloads the testbed's programs from Debian and conda-forge into $TOOLS. Nothing else uses the network.

DEBIAN_PACKAGES=(
  etcd-server docker.io containerd runc containernetworking-plugins tini catatonit
  iptables libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0 libnftnl11 libmnl0
)

download_programs() {
  mkdir -p "$TOOLS"
  cd "$TOOLS"
  unpack_debian_packages
  create_environment kubernetes kubernetes-{server,node,client}=1.34 coredns
  create_environment compose docker-compose=2
  create_environment node nodejs=24
  mkdir -p docker-plugins
  ln -sf "$(find "$TOOLS/compose" -name docker-compose -type f -print -quit)" docker-plugins/docker-compose
  fill_npm_cache
}

# Whether the folder $1 has been filled completely, with the packages that follow.
is_complete() { [ "$(cat "$1.complete" 2>/dev/null)" = "${*:2}" ]; }

# The packages are not installed, because that would start their services.
unpack_debian_packages() {
  if is_complete debian "${DEBIAN_PACKAGES[@]}"; then return; fi
  rm -rf debs debian
  mkdir -p debs debian
  (cd debs && apt-get -qq download "${DEBIAN_PACKAGES[@]}")
  for package in debs/*.deb; do dpkg --extract "$package" debian; done
  ln -sf xtables-nft-multi debian/usr/sbin/iptables
  rm -r debs
  echo "${DEBIAN_PACKAGES[*]}" >debian.complete
}

# create_environment FOLDER PACKAGE…
create_environment() {
  local folder=$1
  shift
  if is_complete "$folder" "$@"; then return; fi
  rm -rf "$folder"
  micromamba create --quiet --yes --prefix "$TOOLS/$folder" --override-channels --channel conda-forge "$@"
  echo "$*" >"$folder.complete"
}

# Docker has no network, so the Dockerfile's `npm install` finds its packages in this cache.
fill_npm_cache() {
  if cmp -s "$PROJECT/package-lock.json" npm-cache/package-lock.json; then return; fi
  rm -rf packages npm-cache
  mkdir packages
  cp "$PROJECT"/package{,-lock}.json packages
  (cd packages && npm ci --loglevel error --omit=dev --ignore-scripts --no-audit --no-fund --cache "$TOOLS/npm-cache")
  # The cache is indexed by the address of the registry.
  npm config get registry >npm-cache/registry
  mv packages/package-lock.json npm-cache
  rm -r packages
}
