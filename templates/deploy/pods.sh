#!/bin/sh
# Puts files onto the volumes of the pods with kubectl. It never edits the StatefulSet, because that would restart
# the healthy pods too. The operator needs the rights to get, delete and execute commands in pods.
set -eu
usage='Usage: sh pods.sh COMMAND
  start POD...  Give signers of the genesis manifest their first store. Never after a loss.
  join POD...   The same for added signers, whose keys have never signed. Never after a loss.
  update        Install every version of the application in every pod, and wait until each sees the addresses.
  apply [POD...]
                Apply this folder with kubectl, and then update these pods, or all.
  replace POD [--volumes-lost]
                After musig manifest change: delete the store of a replaced signer, and start its successor.
                --volumes-lost also gives up the volume with its history, unless the pod can still mount that.
  history POD [FOLDER]
                Close the gap in the history of POD, with the files of the other pods or of a local FOLDER.
  access add|remove|list ...
                Run musig access on the access file of this folder, and apply it.
  recover POD [--new-store] [--accept-fork-risk]
                Accept that this signer has lost records, and restart its pod. --new-store moves a damaged store aside.'
folder=$(dirname "$0")
volume=/var/lib/musig
epochs=/var/lib/musig-epochs
namespace=$(sed -n 's/^namespace:[^a-z0-9]*\([a-z0-9-]*\).*/\1/p' "$folder/kustomization.yaml")

fail() { echo "Error: $1" >&2; exit 2; }
kube() { kubectl ${namespace:+"--namespace=$namespace"} "$@"; }
# Runs a script in $pod: pipe passes the standard input on, and run does not.
pipe() { kube exec -i "$pod" -c tools -- sh -ec "umask 077; cd $volume; $1"; }
run() { pipe "$1" </dev/null; }
# Prints yes or no. An exit code could not tell a missing file from a failed connection.
exists() { run "if [ -e $1 ]; then echo yes; else echo no; fi"; }

check_pod() {
  [ -f "$folder/keys/$pod.json" ] || fail "$pod is not a pod of this deployment; $folder/keys has a file for each pod"
}
all_pods() { for key in "$folder"/keys/*.json; do basename "$key" .json; done; }
# Prints the field $2 of the condition $1 of $pod.
condition() { kube get pod "$pod" --ignore-not-found --output "jsonpath={.status.conditions[?(@.type==\"$1\")].$2}"; }
readiness() { condition Ready status; }
keeps_history() { grep -qs -- "--sink=history:$epochs" "$folder/signers.yaml"; }

await_pod() {
  check_pod
  until error=$(run true 2>&1); do
    # This is empty unless the pod has no host.
    obstacle=$(condition PodScheduled message) || obstacle=
    echo "Waiting until the container tools of $pod runs (${obstacle:-${error#error: }})"
    if [ -n "$obstacle" ] && keeps_history; then
      echo "If its volume epochs has been lost, delete the claim epochs-$pod and the pod. This script then goes on."
    fi
    sleep 3
  done
}

# Whether the local file $1 equals the file $2 in the pod.
is_same() { [ "$(run "if [ -e $2 ]; then cksum <$2; fi")" = "$(cksum <"$1")" ]; }

# Copies the file $1 to $2, with the mode $3. In the pod, a broken connection looks like the end of the file.
copy() {
  is_same "$1" "$2" || pipe "
    mkdir -p $(dirname "$2"); cat >$2.part
    [ \"\$(cksum <$2.part)\" = '$(cksum <"$1")' ] || { echo 'Error: $2 arrived incomplete; try again' >&2; exit 1; }
    chmod $3 $2.part; sync $2.part; mv $2.part $2; sync $(dirname "$2")" <"$1"
}

# Copies the application for the store $1.
copy_application() {
  for file in "$folder"/config/machines/*; do
    if [ -f "$file" ]; then copy "$file" "$1/machines/${file##*/}" 700 || return; fi
  done
  if [ -f "$folder/config/genesis.jsonl" ]; then copy "$folder/config/genesis.jsonl" genesis.jsonl 600; fi
}

# Builds a store, starting with the script $1. The container await-store sees it only when it is complete.
prepare_store() {
  run "rm -rf store.part store.next; mkdir store.part; $1"
  copy_application store.part
  run 'sync store.part; mv store.part store.next; sync .'
}

# Gives $pod its first store, starting with the script $1.
start() {
  await_pod
  has_store=$(exists store)
  has_run=$(exists /var/lib/musig-history/history)
  if [ "$command$has_store" = startyes ]; then echo "$pod has a store already"; return; fi
  [ "$has_store$has_run" = nono ] ||
    fail "a signer has run in $pod. If it lost its store, use: recover $pod. If it was replaced, delete its volumes first"
  prepare_store "$1"
  echo "$pod is starting"
}

update() {
  has_store=$(exists store) || return
  if [ "$has_store" = no ]; then echo "$pod has no store yet"; return; fi
  # As musig machine install does, ask the node to prepare the upgrade to a version that it did not have.
  next=
  for file in "$folder"/config/machines/*.mjs; do
    if [ -f "$file" ] && [ "$(exists "store/machines/${file##*/}")" = no ]; then next=$(basename "$file" .mjs); fi
  done
  copy_application store || return
  if [ -n "$next" ]; then run "echo sha256:$next >store/next-machine" || return; fi
  until is_same "$folder/config/addresses.json" /etc/musig/addresses.json; do
    run true || return
    echo "Waiting until $pod sees the addresses, which takes up to two minutes after: kubectl apply -k $folder"
    sleep 5
  done
  echo "$pod is up to date"
}

recover() {
  keeps_store=yes
  risk=
  for flag; do
    case $flag in
      --new-store) keeps_store=no ;;
      --accept-fork-risk) risk=accept-fork-risk ;;
      *) fail "recover takes one pod, --new-store and --accept-fork-risk, but not $flag" ;;
    esac
  done
  await_pod
  # With one signer down, a mistyped name would take a second one away.
  ready=$(readiness)
  [ "$ready" != True ] || fail "$pod is ready, so it needs no recovery; find the broken pod with: kubectl get pods"
  has_store=$(exists store)
  if [ "$has_store$keeps_store" = yesyes ]; then
    run "echo $risk >store/accept-lost-history; sync store/accept-lost-history store"
    copy_application store
  else
    prepare_store "echo $risk >store.part/accept-lost-history; sync store.part/accept-lost-history"
  fi
  kube delete pod "$pod"
  if keeps_history; then echo "Next, to close the gap in its history: sh $0 history $pod"; fi
}

join() { start 'musig signer init --store store.part >/dev/null'; }

# Whether $pod can be entered. A single failure may be the connection's, and would cost an intact history.
can_enter() {
  for attempt in 1 2 3 4 5; do
    if run true 2>/dev/null; then return; fi
    echo "Cannot enter $pod (attempt $attempt of 5)"
    sleep 3
  done
  return 1
}

replace() {
  [ "${1:---volumes-lost}" = --volumes-lost ] || fail "replace takes one pod and --volumes-lost, but not $1"
  check_pod
  [ -f "$folder/replaced/$pod" ] ||
    fail "the signer of $pod has not been replaced by musig deploy --update. If its successor has never started, use: join $pod"
  # An evicted signer stops being ready within three probes.
  tries=0
  while ready=$(readiness) || exit; [ "$ready" = True ]; do
    tries=$((tries + 1))
    [ $tries -le 10 ] || fail "$pod is ready, so its signer has not been evicted; first run: musig manifest change"
    echo "Waiting until the signer in $pod has been evicted"
    sleep 3
  done
  # A claim whose volume was built into a dead host would keep the new pod from ever getting a host.
  lost=
  if [ $# -gt 0 ] && keeps_history && ! can_enter; then lost=epochs-$pod; fi
  kube delete pvc "store-$pod" "history-$pod" $lost --wait=false --ignore-not-found
  kube delete pod "$pod" --ignore-not-found
  # Once the new key has signed, it must never get a first store again.
  rm "$folder/replaced/$pod"
  join
  if keeps_history; then fill_history; fi
}

# Lists the files of the history in the current folder.
list_history='ls -d machines/* 2>/dev/null || true; ls'

# Lists what $pod lacks, given the names of the files in $1: the epochs in a gap, those after its newest one, and the
# versions of the application, which an audit of these epochs runs. Older epochs have been moved away on purpose.
missing_files() {
  own=$(run "cd $epochs; $list_history") || return
  printf '%s\n--\n%s\n' "$own" "$1" | awk '
    $0 == "--" { theirs = 1 }
    !theirs && /^[0-9]+-[0-9]+[.]gap$/ { split($0, range, /[-.]/); gaps++; first[gaps] = range[1] + 0; last[gaps] = range[2] + 0 }
    /^machines\/[0-9a-f]+([.]mjs)?$/ { if (!theirs) has[$0] = 1; else if (!($0 in has)) print }
    !/^[0-9]+[.]epoch[.]gz$/ { next }
    { epoch = substr($0, 1, index($0, ".") - 1) + 0 }
    !theirs { has[$0] = 1; after = epoch + 1; next }
    $0 in has { next }
    { wanted = epoch >= after + 0; for (i = 1; i <= gaps; i++) if (first[i] <= epoch && epoch <= last[i]) wanted = 1 }
    wanted { print }'
}

fill_history() {
  await_pod
  if [ "$(readiness)" != True ]; then
    echo "Waiting until $pod is ready. If you stop this script, go on later with: sh $0 history $pod"
    until [ "$(readiness)" = True ]; do sleep 3; done
  fi
  if [ $# -gt 0 ]; then
    names=$(cd "$1" && sh -c "$list_history")
    missing=$(missing_files "$names")
    for name in $missing; do copy "$1/$name" "$epochs/$name" 600; done
  else
    download=$(mktemp)
    trap 'rm -f "$download"' EXIT
    for other in $(all_pods); do
      [ "$other" != "$pod" ] || continue
      names=$(pod=$other && run "cd $epochs; $list_history") || continue
      missing=$(missing_files "$names")
      for name in $missing; do
        (pod=$other && run "cat $epochs/$name" >"$download" && is_same "$download" "$epochs/$name") ||
          fail "$name did not arrive from $other; try again: sh $0 history $pod"
        copy "$download" "$epochs/$name" 600
      done
    done
  fi
  echo "$pod has the epochs that ${1:-the other pods} could supply. If musig cluster status still reports a gap in a minute,"
  echo "get the files from another operator, and run: sh $0 history $pod FOLDER"
}

update_pods() {
  missed=
  for pod in ${*:-$(all_pods)}; do
    check_pod
    update || missed="$missed $pod"
  done
  [ -z "$missed" ] || fail "these pods were not updated:$missed; repeat the command when they run"
}

command=${1:-}
if [ $# -gt 0 ]; then shift; fi
case $command:$# in
  start:[1-9]*) for pod; do start true; done ;;
  join:[1-9]*) for pod; do join; done ;;
  recover:[1-9]*) pod=$1; shift; recover "$@" ;;
  update:0) update_pods ;;
  apply:*) kubectl apply -k "$folder"; update_pods "$@" ;;
  replace:[12]) pod=$1; shift; replace "$@" ;;
  history:[12]) pod=$1; shift; fill_history "$@" ;;
  access:[1-9]*)
    musig access "$@" --file "$folder/config/access.json"
    if [ "$1" != list ]; then
      kubectl apply -k "$folder"
      echo 'The pods see the change within about two minutes.'
    fi ;;
  *) echo "$usage" >&2; exit 2 ;;
esac
