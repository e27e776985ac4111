# Prints what explains a failure, before the testbed is removed with all its logs.

describe_failure() {
  local id pod
  set +e
  if [ ! -e "$KUBECONFIG" ]; then
    docker ps --all
    for id in $(docker ps --all --quiet); do docker logs --tail 40 "$id"; done
    tail --lines 20 "$WORK"/host-*/log/*.log
    return 0
  fi
  kubectl get nodes,pods,pvc --namespace bank --output wide
  kubectl events --namespace bank | tail --lines 40
  for pod in $(kubectl get pods --namespace bank --output name); do
    timeout 20 kubectl logs --namespace bank "$pod" --all-containers --prefix --tail 150
  done
  return 0
}
