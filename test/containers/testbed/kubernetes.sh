# The control plane of Kubernetes, its DNS server and its disks. There is no kube-proxy, because it can change the
# machine's connection table. Headless services do not need it.

DISKS=24

# start_kubernetes HOST-NUMBER…
start_kubernetes() {
  start_control_plane
  start_dns
  create_disks
  add_nodes "$@"
}

# service NAME COMMAND…
service() {
  (join_cgroup control; exec setsid "${@:2}") >"$WORK/$1.log" 2>&1 </dev/null &
}

start_control_plane() {
  openssl genrsa -out accounts.key 2048 2>/dev/null
  echo 'test,test,1,system:masters' >tokens.csv
  cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
users: [{ name: test, user: { token: test } }]
clusters: [{ name: test, cluster: { server: "https://$NET.0.1:6443", insecure-skip-tls-verify: true } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
END
  cat >admission.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: { enforce: restricted, warn: restricted }
END
  service etcd etcd --data-dir "$WORK/etcd" --unsafe-no-fsync --heartbeat-interval 500 --election-timeout 2500
  service apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 \
    --bind-address $NET.0.1 --advertise-address $NET.0.1 --cert-dir "$WORK/certificates" \
    --token-auth-file tokens.csv --authorization-mode RBAC --admission-control-config-file admission.yaml \
    --service-cluster-ip-range $NET.100.0/24 --kubelet-preferred-address-types InternalIP \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer test
  within 240 kubectl get --raw /readyz
  local common=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  service controllers kube-controller-manager "${common[@]}" --flex-volume-plugin-dir "$WORK/flex"
  # On a busy machine, the scheduler can miss that a claim was bound.
  service scheduler kube-scheduler "${common[@]}" --pod-max-in-unschedulable-pods-duration 10s
}

# The server keeps each answer for 30 s, as in most clusters. It asks no other server, and logs the names that it would.
start_dns() {
  # Docker would copy the search domain into its containers, so it must have stopped by now.
  printf 'search cluster.local\noptions ndots:5\n' >>/etc/resolv.conf
  cat >Corefile <<END
cluster.local {
  bind $NET.0.1
  kubernetes {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
. {
  bind $NET.0.1
  log
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  service dns coredns -conf Corefile
}

# Each disk is a folder that every host can mount, as with network storage, until `lose_disks` takes it away.
create_disks() {
  local disk
  {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: disk, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
END
    for disk in $(seq -f disk-%g $DISKS); do
      mkdir -p "disks/$disk"
      mkdir -m 700 "disks/$disk/lost+found"
      cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $disk }
spec:
  storageClassName: disk
  capacity: { storage: 20Gi }
  accessModes: [ReadWriteOnce]
  local: { path: "$WORK/disks/$disk" }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: lost-$disk, operator: DoesNotExist }] }] } }
END
    done
  } | kubectl create --filename - >/dev/null
}

# lose_disks DISK…: no host can mount these any more, as if they had been built into a host that has died.
lose_disks() {
  local disk
  for disk; do
    kubectl label nodes --all "lost-$disk=true" >/dev/null
    find "disks/$disk" -mindepth 1 -delete
  done
}

# add_nodes HOST-NUMBER…
add_nodes() {
  local n
  for n; do
    power_on "$n" start_kubelet
    on_host "$n" ctr --namespace k8s.io images import "$WORK/images.tar" >/dev/null
  done
  within 240 kubectl wait --for condition=Ready --timeout 10s "${@/#/node/host-}"
}

start_kubelet() {
  # Packets for a pod that is gone vanish, as with most routed pod networks.
  ip route add blackhole "$NET.$1.0/24"
  mkdir -p /run/cni
  cat >/run/cni/pods.conflist <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{ "type": "ptp",
  "ipam": { "type": "host-local", "subnet": "$NET.$1.0/24", "routes": [{ "dst": "$NET.0.0/16" }] } }] }
END
  # Without CAP_SYS_RESOURCE, neither program may lower a score for the out-of-memory killer, or raise a limit.
  cat >/run/containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "$PAUSE_IMAGE"
  restrict_oom_score_adj = true
  disable_apparmor = true
  cni = { bin_dir = "$TOOLS/debian/usr/lib/cni", conf_dir = "/run/cni" }
END
  cat >/run/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -n)
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$NET.0.1]
clusterDomain: cluster.local
resolvConf: ""
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
localStorageCapacityIsolation: false
volumePluginDir: /var/lib/kubelet/volume-plugins
END
  containerd --config /run/containerd.toml >/var/log/containerd.log 2>&1 &
  within 60 ctr version
  kubelet --config /run/kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$NET.0.1$1" --housekeeping-interval 60s \
    >/var/log/kubelet.log 2>&1 &
}
