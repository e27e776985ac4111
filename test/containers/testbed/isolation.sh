# Keeps the testbed apart from the machine. Everything runs inside one outer set of network, mount and process
# namespaces, which has a bridge but no link to the machine, and in one subtree of the caller's cgroups.

CONTROLLERS=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)

# Holds the outer namespaces until the standard input ends, which it also does when the caller is killed. The end of
# their first process ends all others, and with them the mounts and the networks.
run_testbed() {
  trap clean_up EXIT
  make_cgroups
  unshare --net --mount --pid --uts --ipc --fork --kill-child --mount-proc bash "$MAIN" prepare_namespaces <&0 &
  echo $! >"$WORK/pid"
  wait $!
}

clean_up() {
  local code=$? link
  for link in "$WORK"/cgroups/*; do
    if [ -e "$link" ]; then within 60 find "$(readlink "$link")" -depth -type d -delete || code=1; fi
  done
  # Each host has unpacked the image, so one process would wait minutes for the disk.
  find "$WORK" -mindepth 1 -maxdepth 1 -print0 | xargs --null --max-args 1 --max-procs 8 rm -rf
  rmdir "$WORK"
  exit $code
}

# The caller's own cgroup is the parent, so that its limits apply to everything here.
make_cgroups() {
  local controller own file
  mkdir "$WORK/cgroups"
  for controller in "${CONTROLLERS[@]}"; do
    own=$(sed -En "s/^[0-9]+:(name=)?$controller://p" /proc/self/cgroup)
    mkdir "/sys/fs/cgroup/$controller${own%/}/musig-test-$$"
    ln -s "/sys/fs/cgroup/$controller${own%/}/musig-test-$$" "$WORK/cgroups/$controller"
  done
  echo 1 >"$WORK/cgroups/cpuset/cgroup.clone_children"
  for file in cpuset.cpus cpuset.mems; do
    cat "$(readlink "$WORK/cgroups/cpuset")/../$file" >"$WORK/cgroups/cpuset/$file"
  done
  # With the default weight, all hosts together would count as one process. This is that of ten at nice 5.
  echo 3350 >"$WORK/cgroups/cpu/cpu.shares"
}

join_cgroup() {
  local controller
  for controller in "${CONTROLLERS[@]}"; do
    mkdir -p "$WORK/cgroups/$controller/$1"
    echo 0 >"$WORK/cgroups/$controller/$1/cgroup.procs"
  done
}

prepare_namespaces() {
  mount -t tmpfs tmpfs /run
  mkdir -p "$WORK"/etc/{upper,work}
  mount -t overlay overlay -o "lowerdir=/etc,upperdir=$WORK/etc/upper,workdir=$WORK/etc/work" /etc
  rm -f /etc/resolv.conf
  echo "nameserver $NET.0.1" >/etc/resolv.conf
  ip link set lo up
  ip link add lan type bridge
  ip address add $NET.0.1/24 dev lan
  ip link set lan up
  sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.{all,lan}.send_redirects=0
  touch "$WORK/ready"
  exec tini-static -- cat
}

# Prints the first process of the namespaces whose `unshare` has its id in the file $1.
first_process() { pgrep --oldest --parent "$(cat "$1")"; }

# enter PID-FILE COMMAND…
enter() {
  local target
  target=$(first_process "$1")
  shift
  nsenter --target "$target" --net --mount --pid --uts --ipc "$@"
}

# Runs a command, or a function of the testbed, inside the outer namespaces.
inside() { enter "$WORK/pid" nice -n 5 bash "$MAIN" in_operator_cgroup "$@"; }

in_operator_cgroup() {
  join_cgroup operator
  cd "$WORK"
  "$@"
}
