# The host with a Docker engine, and the images that a real one would pull.

BASE_PROGRAMS=(/usr/bin/{cat,chmod,cksum,dirname,env,grep,id,ln,ls,mkdir,mktemp,mv,rm,sleep,sync,touch} /bin/sh)
PAUSE_IMAGE=localhost/pause:1

start_docker() {
  mkdir -p "$DOCKER_CONFIG"
  ln -s "$TOOLS/docker-plugins" "$DOCKER_CONFIG/cli-plugins"
  power_on $DOCKER_HOST_NUMBER start_docker_engine
  import_base_image "$(sed -n 's/^FROM \([^ ]*\)$/\1/p' "$PROJECT/templates/Dockerfile")"
  tar -c -C "$TOOLS/debian/usr/bin" catatonit | docker import --change 'ENTRYPOINT ["/catatonit", "-P"]' - $PAUSE_IMAGE
}

on_docker_host() { on_host $DOCKER_HOST_NUMBER "$@"; }

# Saves the image $1 for the hosts of Kubernetes, and stops Docker.
export_images() {
  docker save --output "$WORK/images.tar" "$1" $PAUSE_IMAGE
  power_off $DOCKER_HOST_NUMBER
}

start_docker_engine() {
  local libraries=$TOOLS/debian/usr/lib/x86_64-linux-gnu
  # Without CAP_SYS_RESOURCE, a process cannot lower its score for the out-of-memory killer.
  LD_LIBRARY_PATH=$libraries XTABLES_LIBDIR=$libraries/xtables \
    dockerd --host "$DOCKER_HOST" --group root --oom-score-adjust 0 --init-path "$(command -v tini-static)" \
    --dns $NET.0.1 --bip "$NET.$1.1/24" --default-address-pool base=$NET.128.0/17,size=24 >/var/log/docker.log 2>&1 &
  within 120 docker info
}

# Creates a stand-in for the official image $1 from this machine's programs, Node 24 and a filled npm cache.
import_base_image() {
  local libraries
  mkdir -p base/{etc,root,tmp,usr/{bin,lib/x86_64-linux-gnu,lib64}}
  chmod 1777 base/tmp
  ln -s usr/bin usr/lib usr/lib64 base
  cp -L "${BASE_PROGRAMS[@]}" base/usr/bin
  cp -L /lib64/ld-linux-x86-64.so.2 base/usr/lib64
  mapfile -t libraries < <({
    ldd "${BASE_PROGRAMS[@]}" | grep -oP '=> \K\S+'
    ls /lib/x86_64-linux-gnu/lib{dl.so.2,m.so.6,pthread.so.0,rt.so.1}
  } | sort -u)
  cp -L "${libraries[@]}" base/usr/lib/x86_64-linux-gnu
  printf 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/nonexistent:/bin/false\n' >base/etc/passwd
  tar -cf base.tar -C base .
  tar -rf base.tar -C "$TOOLS/node" --exclude='*.a' --exclude=./{include,share,man} --transform 's,^\.,./usr/local,S' .
  tar -rf base.tar -C "$TOOLS/npm-cache" --transform 's,^,./root/.npm/,S' _cacache
  docker import --change 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' \
    --change "ENV npm_config_registry=$(cat "$TOOLS/npm-cache/registry")" \
    --change 'ENV npm_config_offline=true npm_config_update_notifier=false' base.tar "$1"
  rm -r base base.tar
}
