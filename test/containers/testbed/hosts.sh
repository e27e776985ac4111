# The hosts on the testbed's bridge. Each has its own network, mounts, processes and cgroups.

# The settings that a kubelet would otherwise write for the whole machine.
KUBELET_SETTINGS=(
  vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000
)

# power_on NUMBER FUNCTION: the function starts the host's services.
power_on() {
  local n=$1 folder=$WORK/host-$1
  mkdir -p "$folder"/{lib,log}
  (
    join_cgroup "host-$n"
    exec setsid unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc bash "$MAIN" boot "$@"
  ) >"$folder/log/boot.log" 2>&1 </dev/null &
  echo $! >"$folder/pid"
  within 60 test -e "$folder/started"
  ip link add "host$n" master lan up type veth peer eth0 netns $!
  ip route replace "$NET.$n.0/24" via "$NET.0.1$n"
  touch "$folder/wired"
  within 180 test -e "$folder/booted" || { tail "$folder"/log/*.log >&2; return 1; }
}

# The link goes first, so that no connection is closed, as in a power cut.
power_off() {
  ip link delete "host$1"
  kill -9 "$(first_process "$WORK/host-$1/pid")"
}

# on_host NUMBER COMMAND…
on_host() { enter "$WORK/host-$1/pid" "${@:2}"; }

boot() {
  local n=$1 start_services=$2 folder=$WORK/host-$1
  touch "$folder/started"
  until [ -e "$folder/wired" ]; do sleep 0.1; done
  hostname "host-$n"
  ip link set lo up
  ip address add "$NET.0.1$n/24" dev eth0
  ip link set eth0 up
  ip route add $NET.0.0/16 via $NET.0.1
  sysctl -qw net.ipv4.ip_forward=1
  mount_host_folders "$folder"
  protect_kernel_settings
  mount --make-rshared /
  "$start_services" "$n"
  touch "$folder/booted"
  exec tini-static -- sleep infinity
}

mount_host_folders() {
  local controller
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controller in "${CONTROLLERS[@]}"; do
    mkdir "/sys/fs/cgroup/$controller"
    mount -t cgroup -o "${controller/systemd/none,name=systemd}" cgroup "/sys/fs/cgroup/$controller"
  done
  mount -t tmpfs tmpfs /run
  mount --bind "$1/lib" /var/lib
  mount --bind "$1/log" /var/log
  # Docker's containerd creates a folder in /opt, which must stay visible only if the testbed itself needs it.
  if [[ $TOOLS$WORK$PROJECT$(readlink "$WORK/bin/node") != */opt/* ]]; then mount -t tmpfs tmpfs /opt; fi
}

# A kubelet sees the values that it wants, and can write none.
protect_kernel_settings() {
  local part setting file
  for part in kernel vm fs; do mount --bind -o ro /proc/sys/$part /proc/sys/$part; done
  for setting in "${KUBELET_SETTINGS[@]}"; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
}
